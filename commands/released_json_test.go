package commands

import (
	"encoding/json"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"etcdops/commands/backup"
	"etcdops/commands/clients"
	"etcdops/commands/control"
	"etcdops/commands/defrag"
	"etcdops/commands/keys"
	"etcdops/commands/memberrecover"
	"etcdops/commands/promotion"
	"etcdops/commands/report"
	"etcdops/commands/smoke"
	"etcdops/discover/health/measure"
)

// documents contains what each command prints with -o json.
var documents = map[string]reflect.Type{
	"backup":                  reflect.TypeFor[backup.Result](),
	"backup --check":          reflect.TypeFor[backup.Checked](),
	"backup --check DIR":      reflect.TypeFor[backup.Listing](),
	"defrag":                  reflect.TypeFor[defrag.Result](),
	"du":                      reflect.TypeFor[keys.Usage](),
	"undelete":                reflect.TypeFor[keys.Result](),
	"member recover":          reflect.TypeFor[memberrecover.Result](),
	"proxy accept-cluster":    reflect.TypeFor[control.AcceptAnswer](),
	"proxy clients":           reflect.TypeFor[clients.Report](),
	"proxy requests":          reflect.TypeFor[clients.Line](),
	"proxy demote":            reflect.TypeFor[promotion.Result](),
	"proxy discover":          reflect.TypeFor[report.Discover](),
	"proxy members":           reflect.TypeFor[report.Members](),
	"proxy promote":           reflect.TypeFor[promotion.Result](),
	"proxy smoke-test":        reflect.TypeFor[smoke.Report](),
	"proxy status":            reflect.TypeFor[report.Status](),
	"proxy members --measure": reflect.TypeFor[measure.Measurement](),
	"version":                 reflect.TypeFor[versions](),
}

// addDocuments adds the JSON fields of results and errors. Call it after addCommand.
func (s surface) addDocuments(t *testing.T) {
	t.Helper()
	for line := range s {
		command, printsJSON := strings.CutSuffix(strings.TrimPrefix(line, "flag etcdops "), " --output=json")
		if *releasing && printsJSON && documents[command] == nil {
			t.Fatalf("%q prints JSON: add its type to documents", command)
		}
	}
	maps.Copy(s, printedKeys(t))
}

// filled returns a value without empty fields, so that the JSON encoder omits none.
func filled(of reflect.Type) reflect.Value {
	v := reflect.New(of).Elem()
	fill(v)
	return v
}

func fill(v reflect.Value) {
	switch of := v.Type(); {
	case v.Kind() == reflect.Struct && of != reflect.TypeFor[time.Time]():
		for i := range v.NumField() {
			if of.Field(i).Tag.Get("json") != "-" {
				fill(v.Field(i))
			}
		}
	case !v.CanSet():
	case v.Kind() == reflect.Struct:
		v.Set(reflect.ValueOf(time.Now()))
	case v.Kind() == reflect.Pointer:
		v.Set(filled(of.Elem()).Addr())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.Append(v, filled(of.Elem())))
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(of))
		v.SetMapIndex(filled(of.Key()), filled(of.Elem()))
	case v.Kind() == reflect.String:
		v.SetString("NAME")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(of))
	}
}

// addJSON adds the path and type of each value in a document. It adds nothing if text isn't JSON.
func (s surface) addJSON(name string, text []byte) {
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for key, field := range value {
				walk(path+"."+key, field)
			}
		case []any:
			for _, element := range value {
				walk(path+"[]", element)
			}
		case string:
			s.add("json %s %s string", name, path)
		case float64:
			s.add("json %s %s number", name, path)
		case bool:
			s.add("json %s %s boolean", name, path)
		}
	}
	var document any
	if json.Unmarshal(text, &document) == nil {
		walk("", document)
	}
}
