package console

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"strings"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
)

// PrintJSON prints a value to standard output.
func (c *Console) PrintJSON(value any) error { return WriteJSON(c.Stdout, value, jsonIndent) }

const jsonIndent = "  "

// WriteJSON writes a value, in one line if indent is "". A list is never null, and a prose.Text has no marks.
// Strings keep their exact values, but can't control a terminal.
func WriteJSON(w io.Writer, value any, indent string) error {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	err := encoder.Encode(ForOutput(value))
	if err == nil {
		_, err = io.WriteString(w, quote.JSON(text.String()))
	}
	if err != nil {
		return fmt.Errorf("print the result: %w", err)
	}
	return nil
}

// ForOutput returns a copy of a value that has empty slices and maps instead of nil ones, which JSON has as null,
// and no marks in its texts.
func ForOutput(value any) any {
	prepare(reflect.ValueOf(&value).Elem())
	return value
}

// prepare does the work of ForOutput in v. It copies all that v refers to, because other goroutines may be reading the
// original.
func prepare(v reflect.Value) {
	copyOf := func(original reflect.Value) reflect.Value {
		copied := reflect.New(original.Type()).Elem()
		copied.Set(original)
		prepare(copied)
		return copied
	}

	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			tag := field.Tag.Get("json")
			if isLeftOut := tag == "-" || (strings.Contains(tag, ",omitzero") && value.IsZero()); !isLeftOut {
				prepare(value)
			}
		}
	case !v.CanSet(): // an unexported field isn't printed
	case v.Type() == reflect.TypeFor[prose.Text]():
		v.SetString(prose.Text(v.String()).String())
	case kind == reflect.Pointer && !v.IsNil():
		v.Set(copyOf(v.Elem()).Addr())
	case kind == reflect.Interface && !v.IsNil():
		v.Set(copyOf(v.Elem()))
	case kind == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8: // bytes aren't a list in JSON
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		fallthrough
	case kind == reflect.Array:
		for i := range v.Len() {
			prepare(v.Index(i))
		}
	case kind == reflect.Map:
		copied := reflect.MakeMap(v.Type())
		for key, value := range v.Seq2() {
			copied.SetMapIndex(key, copyOf(value))
		}
		v.Set(copied)
	}
}
