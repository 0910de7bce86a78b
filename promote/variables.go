package promote

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"etcdops/discover/quote"
)

// The formats for Variables.
const (
	// FormatShell contains "unset" and "export" commands for a POSIX shell.
	FormatShell = "shell"
	// FormatEnvFile is for systemd's EnvironmentFile=. It also works for --env-file of docker and
	// podman if no value needs quotes, because these programs don't interpret quotes and
	// backslashes. Names, URLs and normal paths need no quotes.
	FormatEnvFile = "env-file"
	// FormatSystemd is for the [Service] section of a unit or drop-in file.
	FormatSystemd = "systemd"
	// FormatJSON is an object with the variables to set and those to unset.
	FormatJSON = "json"
)

// Variables are etcd's settings as environment variables.
type Variables struct {
	Set   []string `json:"set,omitempty"`   // NAME=value, in the order in which they are printed
	Unset []string `json:"unset,omitempty"` // names that must not be set
}

// OfMemberAdd returns the variables that "etcdctl member add" prints, in its form: NAME="value". A value that a
// shell would interpret there gets other quotes.
func (v Variables) OfMemberAdd() (lines []string) {
	const count = 4 // see Promoter.Variables
	for _, one := range v.Set[:min(count, len(v.Set))] {
		name, value, _ := strings.Cut(one, "=")
		quoted := `"` + value + `"`
		if strings.ContainsAny(value, "\"\\$`!") || quote.Text(value) != value {
			quoted = quote.Word(value)
		}
		lines = append(lines, name+"="+quoted)
	}
	return lines
}

// Format writes the variables in one of the formats, with their exact values. It returns an error if the format
// can't hold a value: only FormatShell can hold invalid UTF-8, and only FormatShell and FormatJSON can hold control
// characters.
func (v Variables) Format(w io.Writer, format string) error {
	unset, set, encode := "", "", quote.Word
	switch format {
	case FormatShell:
		unset, set = "unset ", "export %s=%s"
	case FormatEnvFile:
		unset, set, encode = "# must not be set: ", "%s=%s", quoteEnvFile
	case FormatSystemd: // systemd.syntax(7), Quoting, and systemd.unit(5), Specifiers
		unset, set = "UnsetEnvironment=", `Environment="%s=%s"`
		encode = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%").Replace
	case FormatJSON: // written field by field, because Go's maps have no order
		set = `"%s":"%s"`
		inString := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\t", `\t`)
		encode = func(value string) string { return quote.JSON(inString.Replace(value)) }
	default:
		return fmt.Errorf("unknown format %q", format)
	}

	var lines []string
	for _, one := range v.Set {
		name, value, _ := strings.Cut(one, "=")
		switch {
		case format == FormatShell: // a shell's quotes can hold any value
		case !utf8.ValidString(value):
			return fmt.Errorf("the value of %s is not UTF-8: %q", name, value)
		case format != FormatJSON && strings.ContainsFunc(value, unicode.IsControl):
			return fmt.Errorf("the value of %s contains a control character: %q", name, value)
		}
		lines = append(lines, fmt.Sprintf(set, name, encode(value)))
	}

	if format == FormatJSON {
		names, err := json.Marshal(append([]string{}, v.Unset...))
		if err != nil {
			return err
		}
		lines = []string{fmt.Sprintf(`{"variables":{%s},"unset":%s}`, strings.Join(lines, ","), names)}
	} else if len(v.Unset) > 0 {
		lines = slices.Insert(lines, 0, unset+strings.Join(v.Unset, "\n"+unset))
	}
	_, err := io.WriteString(w, strings.Join(append(lines, ""), "\n"))
	return err
}

// quoteEnvFile quotes a value by systemd's rules (systemd.exec(5), EnvironmentFile=) if it contains
// a backslash, begins with a quote, or begins or ends with a space.
func quoteEnvFile(value string) string {
	if value == strings.TrimSpace(value) && !strings.ContainsRune(value, '\\') && !strings.HasPrefix(value, "'") && !strings.HasPrefix(value, `"`) {
		return value
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", "$", `\$`).Replace(value) + `"`
}
