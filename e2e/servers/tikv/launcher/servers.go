package main

// The command lines and configuration files of the servers that `up` starts.

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
)

// capacityDefault is the size of a volume in the chart. Without a capacity, TiKV reserves 5 % of the whole disk.
const capacityDefault = 5 << 30

func (s *supervisor) pdProcess(i int) *process {
	l, name := s.layout, pdName(i)
	var members []string
	for member := range l.pds() {
		members = append(members, fmt.Sprintf("pd%d=%s", member, l.url(l.pdPeers(member))))
	}
	return &process{
		name: name, address: l.pd(i), program: s.options.pdServer, output: l.path(name + ".out"),
		arguments: []string{
			fmt.Sprintf("--name=pd%d", i), "--data-dir=" + l.path(name), "--log-file=" + l.path(name+".log"),
			"--config=" + l.path("pd.toml"), "--client-urls=" + l.url(l.pd(i)), "--peer-urls=" + l.url(l.pdPeers(i)),
			"--initial-cluster=" + strings.Join(members, ","),
		},
	}
}

func (s *supervisor) storeProcess(i int) *process {
	l, name := s.layout, storeName(i)
	store := &process{name: name, address: l.store(i), output: l.path(name + ".out")}
	addresses := []string{"--pd=" + l.pdEndpoints(), "--addr=" + l.store(i), "--status-addr=" + l.storeStatus(i)}
	if s.options.tikvServer != "" {
		store.program = s.options.tikvServer
		store.arguments = append(addresses, "--data-dir="+l.path(name), "--config="+l.path("tikv.toml"), fmt.Sprintf("--capacity=%d", cmp.Or(s.options.diskLimit, capacityDefault)))
		return store
	}
	store.program = s.options.own
	store.environment = []string{"GOMEMLIMIT=" + fmt.Sprint(s.options.memory), "GOMAXPROCS=2"}
	store.arguments = append([]string{
		"store", "--dir=" + l.path(name), fmt.Sprintf("--disk-limit=%d", s.options.diskLimit), fmt.Sprintf("--keyspaces=%t", l.Keyspaces),
		fmt.Sprintf("--number=%d", i), fmt.Sprintf("--stores=%d", l.Stores),
	}, addresses...)
	if l.TLS {
		store.arguments = append(store.arguments, "--tls="+l.path("tls"))
	}
	return store
}

func (s *supervisor) writeConfigs() error {
	tikv, err := s.tikvConfig()
	return errors.Join(err,
		os.WriteFile(s.layout.path("pd.toml"), []byte(s.pdConfig()), 0o644),
		os.WriteFile(s.layout.path("tikv.toml"), []byte(tikv), 0o644))
}

func (s *supervisor) pdConfig() string {
	config := fmt.Sprintf(`[log]
level = "warn"
[log.file]
max-size = %d
max-backups = %d
[schedule]
max-store-down-time = "24h"
patrol-region-interval = "100ms"
[replication]
max-replicas = %d
`, logFileMiB, logFiles, s.layout.Stores)
	if s.layout.Keyspaces {
		config += "[keyspace]\npre-alloc = [\"other\"]\nwait-region-split = false\n"
	}
	return config + s.security("cacert-path")
}

// tikvConfig is for TiKV's own server: the file that CAIRN_TIKV_CONFIG names, with the options of `up`.
func (s *supervisor) tikvConfig() (string, error) {
	var config string
	if file := os.Getenv("CAIRN_TIKV_CONFIG"); file != "" {
		content, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		config = string(content)
	}
	if s.layout.Keyspaces {
		before, after, _ := strings.Cut(config, "[storage]\n")
		config = before + "[storage]\napi-version = 2\nenable-ttl = true\n" + after
	}
	return config + s.security("ca-path"), nil
}

// security is the section for TLS. PD and TiKV name the field of the authority differently.
func (s *supervisor) security(authority string) string {
	l := s.layout
	if !l.TLS {
		return ""
	}
	return fmt.Sprintf("[security]\n%s = %q\ncert-path = %q\nkey-path = %q\ncert-allowed-cn = [%q]\n",
		authority, l.path("tls/ca.pem"), l.path("tls/server.pem"), l.path("tls/server.key"), allowedName)
}
