package config

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// fileKeys maps the keys of etcd's config file to flags, where their names differ (server/embed/config.go,
// securityConfig and DiscoveryCfg; client/v3/config.go, ConfigSpec). Keys with an empty flag have no
// effect on a proxy or a promoted member.
var fileKeys = map[string]string{
	"client-transport-security.cert-file":        "cert-file",
	"client-transport-security.key-file":         "key-file",
	"client-transport-security.client-cert-file": "client-cert-file",
	"client-transport-security.client-key-file":  "client-key-file",
	"client-transport-security.client-cert-auth": "client-cert-auth",
	"client-transport-security.trusted-ca-file":  "trusted-ca-file",
	"client-transport-security.auto-tls":         "auto-tls",
	"client-transport-security.allowed-hostname": "client-cert-allowed-hostname",

	"client-transport-security.ca-file":                      "ca-file",
	"client-transport-security.skip-client-san-verification": "",

	"peer-transport-security.cert-file":        "peer-cert-file",
	"peer-transport-security.key-file":         "peer-key-file",
	"peer-transport-security.client-cert-file": "peer-client-cert-file",
	"peer-transport-security.client-key-file":  "peer-client-key-file",
	"peer-transport-security.client-cert-auth": "peer-client-cert-auth",
	"peer-transport-security.trusted-ca-file":  "peer-trusted-ca-file",
	"peer-transport-security.auto-tls":         "peer-auto-tls",
	"peer-transport-security.allowed-cn":       "peer-cert-allowed-cn",
	"peer-transport-security.allowed-hostname": "peer-cert-allowed-hostname",

	"peer-transport-security.ca-file":                      "peer-ca-file",
	"peer-transport-security.skip-client-san-verification": "peer-skip-client-san-verification",

	"discovery-config.token":                                  "discovery-token",
	"discovery-config.client.endpoints":                       "discovery-endpoints",
	"discovery-config.client.dial-timeout":                    "discovery-dial-timeout",
	"discovery-config.client.request-timeout":                 "discovery-request-timeout",
	"discovery-config.client.keepalive-time":                  "discovery-keepalive-time",
	"discovery-config.client.keepalive-timeout":               "discovery-keepalive-timeout",
	"discovery-config.client.max-request-bytes":               "",
	"discovery-config.client.max-recv-bytes":                  "",
	"discovery-config.client.secure.cert":                     "discovery-cert",
	"discovery-config.client.secure.key":                      "discovery-key",
	"discovery-config.client.secure.cacert":                   "discovery-cacert",
	"discovery-config.client.secure.server-name":              "",
	"discovery-config.client.secure.insecure-transport":       "discovery-insecure-transport",
	"discovery-config.client.secure.insecure-skip-tls-verify": "discovery-insecure-skip-tls-verify",
	"discovery-config.client.auth.username":                   "discovery-user",
	"discovery-config.client.auth.password":                   "discovery-password",

	"experimental-snapshot-catch-up-entries": "experimental-snapshot-catchup-entries",
	"socket-options.reuse-port":              "socket-reuse-port",
	"socket-options.reuse-address":           "socket-reuse-address",
}

// allowedCN is the key for the only common name that etcd accepts in client certificates. The proxy
// doesn't check common names, so Values.Parse returns an error if the key is set.
const allowedCN = "client-transport-security.allowed-cn"

// flagText returns what the flag needs in order to mean the same as a text in etcd's config file. A text
// that etcd would refuse stays as it is, because it may not matter to a proxy.
func (o *option) flagText(text string, isNested bool) string {
	number, isNumber := wholeNumber(text)
	_, notDecimal := strconv.Atoi(text)
	switch {
	case o.kind == kindSwitch:
		return cmp.Or(yamlBools[strings.ToLower(text)], text)
	case !isNumber, o.proxyOnly && notDecimal == nil: // in our own keys, 010 isn't octal
		return text
	case o.name == "self-signed-cert-validity" && number == "0":
		return o.value // as in configFromFile, server/embed/config.go
	case o.kind == kindTime && (o.field == nil || isNested):
		return number + "ns" // etcd decodes it as a time.Duration; only a proxy's times are milliseconds
	case o.kind == kindTime, o.kind == kindNumber:
		return number
	}
	return text
}

// wholeNumber returns the decimal digits of a whole number in any of YAML's forms: 8e9, 0x10, 8_000.
func wholeNumber(text string) (string, bool) {
	var value any
	_ = (&yaml.Node{Kind: yaml.ScalarNode, Value: text}).Decode(&value)
	switch number := value.(type) {
	case int, int64, uint64:
		return fmt.Sprint(number), true
	case float64:
		return strconv.FormatFloat(number, 'f', 0, 64), number == math.Trunc(number) && math.Abs(number) < math.MaxUint64
	}
	return "", false
}

// yamlBools are the boolean values of YAML 1.1, which etcd accepts.
var yamlBools = map[string]string{"true": "true", "yes": "true", "on": "true", "y": "true", "false": "false", "no": "false", "off": "false", "n": "false"}
