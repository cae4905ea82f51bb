package server

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// ServeMetrics serves /metrics until ctx is done. On a loopback address it uses plain HTTP. On any other address it
// requires a client certificate with a role.
func (s *Server) ServeMetrics(ctx context.Context, listener net.Listener) error {
	mux := http.NewServeMux()
	mux.Handle("/metrics", s.metrics())

	web := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}

	stop := context.AfterFunc(ctx, func() { _ = web.Close() })
	defer stop()

	err := s.serveHTTP(web, listener)
	if ctx.Err() != nil {
		return nil
	}

	return err
}

func (s *Server) serveHTTP(web *http.Server, listener net.Listener) error {
	if address, ok := listener.Addr().(*net.TCPAddr); ok && address.IP.IsLoopback() {
		return web.Serve(listener)
	}

	conf, err := mutualTLS(s.options.Config.PKI)
	if err != nil {
		return err
	}

	web.TLSConfig, web.Handler = conf, requireRole(web.Handler)

	return web.ServeTLS(listener, "", "")
}

// requireRole rejects certificates without a role, which the CA may also have signed.
func requireRole(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if callerFromCertificate(r.TLS.VerifiedChains[0][0]).Role == RoleNone {
			http.Error(w, "this certificate has no role: create one with `antlerctl gen cert`", http.StatusForbidden)

			return
		}

		next.ServeHTTP(w, r)
	})
}

// metrics returns the handler of /metrics, which exports this node's view of the cluster.
func (s *Server) metrics() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector{s.observer},
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}
