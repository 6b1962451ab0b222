package main

// Mutual TLS for a cluster that `up --tls` starts.

import (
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

// loadTLS gives the servers' configuration, for connections in both directions.
func loadTLS(folder string) (*tls.Config, error) {
	own, loading := tls.LoadX509KeyPair(filepath.Join(folder, "server.pem"), filepath.Join(folder, "server.key"))
	authority, reading := os.ReadFile(filepath.Join(folder, "ca.pem"))
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(authority)
	config := &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}
	return config, errors.Join(loading, reading)
}

// tunnels replaces gRPC's default resolver. Unistore dials PD and other stores without TLS, so each of its
// connections is sent to a local port that adds TLS.
type tunnels struct{ config *tls.Config }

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
	encrypted, err := tls.Dial("tcp", address, t.config)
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
