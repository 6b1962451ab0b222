package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestAStoreInAPodServesRenewedCertificatesToClientsThatHaveOne(t *testing.T) {
	folder := t.TempDir()
	files, config := securityIn(folder), filepath.Join(folder, "tikv.toml")
	settings := fmt.Sprintf("[security]\nca-path = %q\ncert-path = %q\nkey-path = '%s'\n[other]\nca-path = \"x\"\n",
		files.authority, files.certificate, files.key)
	must(t, os.WriteFile(config, []byte(settings), 0o600))
	arguments := append(podArguments, "--config="+config)
	if _, err := parsePod(arguments); exitCode(err) != 2 {
		t.Fatalf("without certificates: %v", err)
	}
	must(t, writeCertificates(folder))
	options, err := parsePod(arguments)
	must(t, err)
	listener, err := options.security.listen(local(0), "h2")
	must(t, err)
	defer listener.Close()
	go func() {
		for connection, err := listener.Accept(); err == nil; connection, err = listener.Accept() {
			_, _ = connection.Write([]byte("served"))
			connection.Close()
		}
	}()
	for range 2 {
		// The authority is new as well, so the earlier certificates would be refused.
		must(t, writeCertificates(folder))
		connection, err := files.dial(context.Background(), listener.Addr().String(), "h2")
		must(t, err)
		if answer, err := io.ReadAll(connection); string(answer) != "served" {
			t.Fatalf("%q, %v", answer, err)
		}
	}
	anonymous, err := files.load()
	must(t, err)
	anonymous.Certificates = nil
	connection, err := tls.Dial("tcp", listener.Addr().String(), anonymous)
	must(t, err)
	if answer, _ := io.ReadAll(connection); len(answer) != 0 {
		t.Fatal("a client without a certificate is served")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
