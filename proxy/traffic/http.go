package traffic

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"path"
	"strings"

	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

func isV2Key(path string) bool { return strings.HasPrefix(path, stats.V2Keys) }

// ReadHTTP reads the keys of a request that isn't gRPC. target has the path and the query. body may be cut off.
func (k *Keys) ReadHTTP(call policy.Call, method, target string, body []byte) {
	k.Reset()
	path, _, _ := strings.Cut(target, "?")
	switch {
	case isV2Key(path):
		k.readV2(method, path[len(stats.V2Keys):], policy.V2Flag(target, "recursive"))
	case call == alarmCall:
		k.complete, k.changes = true, policy.InspectJSON(path, body) != ""
	default:
		k.readJSONBody(call, body)
	}
}

// readJSONBody reads the keys in the first message of a body, as far as they are within bodyStart.
func (k *Keys) readJSONBody(call policy.Call, body []byte) {
	if s := shapes[call]; s != nil {
		decoder := json.NewDecoder(bytes.NewReader(body[:min(len(body), bodyStart)]))
		k.complete = k.readJSON(s, always, decoder, deepest) || (s.hasOneKey() && len(k.list) > 0)
	}
}

func (k *Keys) readV2(method, escaped string, recursive bool) {
	name, _ := url.PathUnescape(escaped) // the relay has checked it
	next := key{start: []byte(path.Clean("/" + name))}
	if recursive {
		next.start, next.end = dir(next.start)
	}
	switch method {
	case http.MethodPut, http.MethodPost:
		next.then = Put
	case http.MethodDelete:
		next.then = Delete
	}
	k.add(next)
	k.complete = true
}

// readJSON reads a message, a list of messages, or null. It reports whether that was valid and whole.
func (k *Keys) readJSON(s *shape, in branch, decoder *json.Decoder, depth int) bool {
	first, err := decoder.Token()
	if _, isDelim := first.(json.Delim); !isDelim || depth == 0 {
		return err == nil && first == nil
	}
	var fields jsonKey
	valid := true
	for valid && decoder.More() {
		switch k.fields++; {
		case k.fields > maxFields:
			return false
		case first == json.Delim('['):
			valid = k.readJSON(s, in, decoder, depth-1)
		default:
			valid = k.readJSONField(s, in, decoder, depth, &fields)
		}
	}
	if first == json.Delim('{') && s.key != 0 { // even if a value after the key is cut off
		k.addFrom(s, in, fromBase64(fields.start), fromBase64(fields.end))
	}
	_, err = decoder.Token()
	return valid && err == nil
}

type jsonKey struct{ start, end string }

func (k *Keys) readJSONField(s *shape, in branch, decoder *json.Decoder, depth int, fields *jsonKey) bool {
	token, _ := decoder.Token()
	name, isName := token.(string)
	name = strings.ToLower(strings.ReplaceAll(name, "_", "")) // the gateway accepts range_end and rangeEnd
	for _, field := range s.inner {
		if field.name == name {
			return k.readJSON(field.shape, cmp.Or(in, field.branch), decoder, depth-1)
		}
	}
	var into any = &skipped{}
	switch {
	case name == "key" && !s.isName, name == "name" && s.isName:
		into = &fields.start
	case name == "rangeend" && s.end != 0:
		into = &fields.end
	}
	return isName && decoder.Decode(into) == nil
}

// skipped is any JSON value.
type skipped struct{}

// UnmarshalJSON implements json.Unmarshaler.
func (*skipped) UnmarshalJSON([]byte) error { return nil }

// fromBase64 accepts both alphabets, with or without padding, as the gateway does.
func fromBase64(text string) []byte {
	encoding := base64.RawStdEncoding
	if strings.ContainsAny(text, "-_") {
		encoding = base64.RawURLEncoding
	}
	decoded, _ := encoding.DecodeString(strings.TrimRight(text, "=")) // if it is invalid, the request fails
	return decoded
}

// JSONElse reports whether the start of a successful response shows the same as in GRPCElse.
func JSONElse(call policy.Call, start []byte) bool {
	if call != txnCall && call != deleteCall {
		return false
	}
	// The field "succeeded" or "deleted" follows the header, and is left out if it is false or 0.
	_, afterHeader, _ := bytes.Cut(start, []byte("}"))
	next := bytes.TrimLeft(afterHeader, ", \n")
	return bytes.HasPrefix(next, []byte("}")) || bytes.HasPrefix(next, []byte(`"responses"`))
}
