package main

// Mutual TLS, for a cluster that `up --tls` starts and for a store in a pod.

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc/resolver"
)

// writeCertificates makes ca.pem, and NAME.pem with NAME.key for the servers, for a client, and for a stranger
// that has signed its own certificate.
func writeCertificates(folder string) error {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	var authority *x509.Certificate
	var authorityKey *ecdsa.PrivateKey
	for _, holder := range [][2]string{{"ca", "authority"}, {"server", allowedName}, {"client", allowedName}, {"stranger", "stranger"}} {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return err
		}
		template := &x509.Certificate{
			Subject:     pkix.Name{CommonName: holder[1]},
			NotBefore:   time.Now().Add(-time.Hour),
			NotAfter:    time.Now().AddDate(1, 0, 0),
			IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		}
		if holder[1] != allowedName {
			template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true, x509.KeyUsageCertSign
			authority, authorityKey = template, key
		}
		certificate, signing := x509.CreateCertificate(rand.Reader, template, authority, key.Public(), authorityKey)
		private, encoding := x509.MarshalPKCS8PrivateKey(key)
		write := func(suffix, kind string, content []byte) error {
			return os.WriteFile(filepath.Join(folder, holder[0]+suffix), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}), 0o600)
		}
		if err := errors.Join(signing, encoding, write(".pem", "CERTIFICATE", certificate), write(".key", "PRIVATE KEY", private)); err != nil {
			return err
		}
	}
	return nil
}

// allowedName is the common name in cert-allowed-cn. PD 8.1 takes only one.
const allowedName = "cairn"

// security names the files of a server. As in TiKV, each new connection reads them again.
type security struct{ authority, certificate, key string }

// securityIn gives the files that writeCertificates has made for the servers.
func securityIn(folder string) *security {
	return &security{filepath.Join(folder, "ca.pem"), filepath.Join(folder, "server.pem"), filepath.Join(folder, "server.key")}
}

// parseSecurity reads the section [security] of TiKV's configuration. Without TLS it gives nil.
func parseSecurity(config string) (*security, error) {
	var files security
	fields := map[string]*string{"ca-path": &files.authority, "cert-path": &files.certificate, "key-path": &files.key}
	var section string
	for line := range strings.Lines(config) {
		line = strings.TrimSpace(line)
		name, value, _ := strings.Cut(line, "=")
		if strings.HasPrefix(line, "[") {
			section = line
		} else if field := fields[strings.TrimSpace(name)]; field != nil && section == "[security]" {
			*field = strings.Trim(value, ` "'`)
		}
	}
	if files == (security{}) {
		return nil, nil
	}
	if files.authority == "" || files.certificate == "" || files.key == "" {
		return nil, errors.New("[security] needs all of ca-path, cert-path and key-path, or none")
	}
	return &files, nil
}

// load gives the configuration for connections in both directions.
func (s *security) load() (*tls.Config, error) {
	own, loading := tls.LoadX509KeyPair(s.certificate, s.key)
	authority, reading := os.ReadFile(s.authority)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(authority)
	config := &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}
	return config, errors.Join(loading, reading)
}

// listen offers one application protocol. With nil for s, it listens without TLS.
func (s *security) listen(address, protocol string) (net.Listener, error) {
	if s == nil {
		return net.Listen("tcp", address)
	}
	return tls.Listen("tcp", address, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		config, err := s.load()
		config.NextProtos = []string{protocol}
		return config, err
	}})
}

func (s *security) dial(ctx context.Context, address, protocol string) (net.Conn, error) {
	config, err := s.load()
	if err != nil {
		return nil, err
	}
	config.NextProtos = []string{protocol}
	return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
}

// tunnels replaces gRPC's default resolver. Unistore dials PD and other stores without TLS, so each of its
// connections is sent to a local port that adds TLS.
type tunnels struct{ security *security }

func (tunnels) Scheme() string { return resolver.GetDefaultScheme() }

func (t tunnels) Build(target resolver.Target, client resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	listener, err := net.Listen("tcp", local(0))
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			plain, err := listener.Accept()
			if err != nil {
				return
			}
			go t.forward(plain, target.Endpoint)
		}
	}()
	client.UpdateState(resolver.State{Addresses: []resolver.Address{{Addr: listener.Addr().String()}}})
	return tunnel{listener}, nil
}

func (t tunnels) forward(plain net.Conn, address string) {
	defer plain.Close()
	encrypted, err := t.security.dial(context.Background(), address, "h2")
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(encrypted, plain)
		encrypted.Close()
	}()
	_, _ = io.Copy(plain, encrypted)
}

type tunnel struct{ listener net.Listener }

func (tunnel) ResolveNow(resolver.ResolveNowOptions) {}
func (t tunnel) Close()                              { t.listener.Close() }
