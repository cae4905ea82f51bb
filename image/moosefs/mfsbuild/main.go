// Command mfsbuild builds Antler's MooseFS on its own, or writes its source for editing. See docs/develop/moosefs.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"

	"antler/image/moosefs"
)

func main() {
	out := flag.String("o", "build/moosefs", "output directory")
	cache := flag.String("cache", "build/cache", "build cache directory")
	arch := flag.String("arch", runtime.GOARCH, "architecture to build for: arm64 or amd64")
	source := flag.Bool("source", false, "write the patched source instead of the programs; the directory must not exist")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	var err error
	if *source {
		err = moosefs.WriteSource(ctx, *cache, *out)
	} else {
		err = moosefs.Install(ctx, *cache, *arch, *out)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mfsbuild:", err)
		os.Exit(1)
	}
}
