package choose

// Rivals returns the other settings with which the operator may have meant a cluster, given the way that is used. A
// command that Changes something refuses if one of them leads to another cluster (law 7 in docs/design.md). If it can't
// tell, it continues with a note, except for "defrag --compact". The default URLs only count if they answer.
func Rivals(f Facts, used Way) (rivals []Way) {
	if f.SourceFlag { // it overrides everything else
		return nil
	}
	namesProxy := f.DataDirFlag && (f.DataDirIsOurs || !f.Config.IsFlag) // beside a file, another directory may be etcd's

	// --config-file must agree with the settings that would override it for a proxy.
	usesFilesSources := used.Level == OnlyConfig
	switch {
	case !f.Config.IsFlag:
	case namesProxy && used.Place != DataDir:
		rivals = append(rivals, f.atProxy(DataDir))
	case usesFilesSources && f.SourceVariable:
		rivals = append(rivals, Way{Place: Sources, Level: OnlyVariables})
	case usesFilesSources: // ETCD_DATA_DIR doesn't override them
	case f.SourceVariable, f.DataDirVariable: // they may have led past a file with only a data directory, or without URLs
		rivals = append(rivals, Way{Place: ConfigAlone})
	}
	if namesProxy {
		return rivals
	}

	if f.EtcdctlCluster && used.Place != EtcdctlVariables {
		rivals = append(rivals, Way{Place: EtcdctlVariables})
	}

	// A read accepts a guess, as etcdctl itself accepts any etcd at its default endpoint.
	switch {
	case f.Command == EtcdctlRead, !used.IsLocalEtcd():
	case used.File.Identifies && f.Command == Etcdctl: // only defrag also looks for a second etcd
	case used.File.Identifies:
		rivals = append(rivals, Way{Place: DefaultPeerURLs})
	default: // whatever has answered may only have taken the place of a file's member
		for _, file := range f.Files {
			if (file.IsMember && file.Identifies) || file.IsUnreadable {
				rivals = append(rivals, Way{Place: PlatformFile, File: file})
			}
		}
	}
	return rivals
}

// IsLocalEtcd reports whether the way is entry 10 of the list, or a guess.
func (w Way) IsLocalEtcd() bool {
	return w.Place == PlatformFile || w.Place == DefaultPeerURLs || w.Place == DefaultClientURL
}
