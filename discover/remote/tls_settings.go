package remote

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// TLSSettings are all settings for TLS connections to the members' client and peer URLs, with absolute paths. With
// them, a command connects in the place of an agent. They are stored, so the keys in tlsSettingNames never change.
type TLSSettings map[string]string

// tlsSettingNames are flags of "proxy start", and the variables that only count after those.
var tlsSettingNames = strings.Fields(`
	cacert trusted-ca-file cert-file key-file client-cert-file client-key-file tls-server-name
	peer-trusted-ca-file peer-cert-file peer-key-file peer-client-cert-file peer-client-key-file peer-tls-server-name
	peer-auto-tls tls-min-version tls-max-version cipher-suites ETCD_CACERT ETCD_CERT ETCD_KEY`)

// TLSSettingsIn returns the TLS settings that have a value among those of a proxy or a member.
func TLSSettingsIn(settings map[string]string) TLSSettings {
	chosen := maps.Clone(settings)
	maps.DeleteFunc(chosen, func(name, value string) bool { return value == "" || !slices.Contains(tlsSettingNames, name) })
	return chosen
}

// TLSFiles are the absolute paths with which another program, such as etcdctl, reaches the members. Each may be "".
type TLSFiles struct {
	CA   string `json:"cacert,omitempty"`
	Cert string `json:"cert,omitempty"`
	Key  string `json:"key,omitempty"`
}

// Files returns the files that a proxy with these settings prefers for client URLs.
func (s TLSSettings) Files() TLSFiles {
	return cmp.Or(s.files(""), s.files("peer-"), TLSFiles{CA: s["ETCD_CACERT"], Cert: s["ETCD_CERT"], Key: s["ETCD_KEY"]})
}

func (s TLSSettings) files(prefix string) TLSFiles {
	return TLSFiles{
		CA:   cmp.Or(s[prefix+"cacert"], s[prefix+"trusted-ca-file"]),
		Cert: cmp.Or(s[prefix+"client-cert-file"], s[prefix+"cert-file"]),
		Key:  cmp.Or(s[prefix+"client-key-file"], s[prefix+"key-file"]),
	}
}
