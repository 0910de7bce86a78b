package config

import (
	"strings"

	"etcdops/discover/remote"
)

// etcdctlSettings maps etcdctl's variables to our settings. The last two are no settings of a proxy.
var etcdctlSettings = map[string]string{
	"ETCDCTL_ENDPOINTS": "endpoints", "ETCDCTL_DISCOVERY_SRV": "discovery-srv", "ETCDCTL_DISCOVERY_SRV_NAME": "discovery-srv-name",
	"ETCDCTL_CACERT": "cacert", "ETCDCTL_CERT": "client-cert-file", "ETCDCTL_KEY": "client-key-file",
	"ETCDCTL_USER": "", "ETCDCTL_PASSWORD": "",
}

// EtcdctlSource returns the name of the variable that tells etcdctl where its cluster is, or "".
func EtcdctlSource(getenv func(string) string) string {
	switch {
	case getenv("ETCDCTL_DISCOVERY_SRV") != "":
		return "ETCDCTL_DISCOVERY_SRV"
	case getenv("ETCDCTL_ENDPOINTS") != "":
		return "ETCDCTL_ENDPOINTS"
	}
	return ""
}

// EtcdctlNamesCluster reports whether etcdctl's variables say where a cluster is.
func EtcdctlNamesCluster(getenv func(string) string) bool { return EtcdctlSource(getenv) != "" }

// EtcdctlValues returns the settings in the variables that tell etcdctl how to reach a cluster, apart from the login.
func EtcdctlValues(getenv func(string) string) Values {
	values := Values{}
	for variable, name := range etcdctlSettings {
		if text := getenv(variable); text != "" && name != "" {
			values[name] = variableValue(variable, unquote(text))
		}
	}
	return values
}

// WithEtcdctl returns the configuration for the cluster that etcdctl would use. Our own settings override
// etcdctl's variables. It has no data directory.
func (c *Config) WithEtcdctl(getenv func(string) string) (*Config, error) {
	values := EtcdctlValues(getenv)
	for name, own := range c.values {
		if own.Text != "" {
			values[name] = own
		}
	}
	with, err := values.Parse()
	if err != nil {
		return nil, err
	}
	with.DataDir = ""
	return with, nil
}

// EtcdctlLogin returns the login in etcdctl's variables.
func EtcdctlLogin(getenv func(string) string) remote.Credentials {
	login := LoginOfEtcdctl(getenv("ETCDCTL_USER"), getenv("ETCDCTL_PASSWORD"))
	login.Source = "ETCDCTL_USER"
	if getenv("ETCDCTL_PASSWORD") != "" {
		login.Source = "ETCDCTL_PASSWORD"
	}
	return login
}

// LoginOfEtcdctl returns the login for the values of etcdctl's --user and --password. As in etcdctl, a colon only
// separates a password from the name if there is no other password.
func LoginOfEtcdctl(user, password string) remote.Credentials {
	if password == "" {
		user, password, _ = strings.Cut(user, ":")
	}
	return remote.Credentials{Name: user, Password: password}
}

// WithEtcdctlFiles is like WithEtcdctl, but only adds the CA if c has none, and the certificate and its key if c has none.
func (c *Config) WithEtcdctlFiles(getenv func(string) string) (*Config, error) {
	own := c.MemberFiles()
	lacks := map[string]bool{"ETCDCTL_CACERT": own.CA == "", "ETCDCTL_CERT": own.Cert == "", "ETCDCTL_KEY": own.Key == ""}
	return c.WithEtcdctl(func(name string) string {
		if lacks[name] {
			return getenv(name)
		}
		return ""
	})
}
