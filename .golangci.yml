version: "2"
linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - durationcheck
    - errcheck
    - errorlint
    - forbidigo
    - govet
    - ineffassign
    - misspell
    - nilerr
    - noctx
    - predeclared
    - revive
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    forbidigo:
      forbid:
        - pattern: ^netlink\.SocketDestroy$
          msg: it may destroy a listening socket instead; use sockdiag.Destroy
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: context-as-argument
        - name: error-return
        - name: error-naming
        - name: increment-decrement
        - name: indent-error-flow
        - name: superfluous-else
        - name: unreachable-code
    errcheck:
      exclude-functions:
        - fmt.Fprintf
        - os.Remove
        - fmt.Fprintln
        - (io.Closer).Close
        - (*antler/services/containers.Containerd).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*text/tabwriter.Writer).Flush
        - (*google.golang.org/grpc.ClientConn).Close
  exclusions:
    generated: strict
    rules:
      - path: _test\.go
        linters: [errcheck, noctx, revive]
      # Build tools and test programs run to completion or are killed.
      - path: ^(image|qemu-tests)/
        linters: [noctx]
      # Exported types may repeat their package name where that is their public name.
      - linters: [revive]
        text: "type name will be used as .* by other packages, and that stutters"
run:
  timeout: 20m
