package control

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"time"

	"etcdops/commands/console"
	"etcdops/discover/remote"
)

// marksField is in the header of requests and answers whose sender knows error codes and the marks of prose.Text.
// Releases up to 0.3.0 know neither.
const marksField = "Etcdops-Marks"

// Route is one request, with the types of its body and of its answer.
type Route[Request, Answer any] struct {
	method, path string
	timeout      time.Duration
}

func (r Route[Request, Answer]) call(ctx context.Context, c *Client, request Request) (*Answer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.timeout, ErrNoAnswer)
	defer cancel()
	res, err := r.send(ctx, c, request)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := remote.ReadAll(res.Body, "response", answerLimit)
	if err != nil {
		return nil, c.failure(ctx, err)
	}

	answer := new(Answer)
	if err := json.Unmarshal(body, answer); err != nil {
		return nil, fmt.Errorf("read the response of the proxy at %s: %w", c.Path, err)
	}
	if res.Header.Get(marksField) == "" {
		translate(answer)
	}
	return answer, nil
}

// send returns a successful response, whose body the caller must close.
func (r Route[Request, Answer]) send(ctx context.Context, c *Client, request Request) (*http.Response, error) {
	asked, _ := json.Marshal(request) // can't fail for these types
	if len(asked) > requestLimit {    // the agent would close the connection while this is being sent
		return nil, c.failure(ctx, &remote.TooLargeError{What: "request", Limit: requestLimit})
	}

	req, _ := http.NewRequestWithContext(ctx, r.method, "http://proxy"+r.path, bytes.NewReader(asked)) // can't fail for these paths
	req.Header.Set(marksField, "1")
	if r, ok := any(request).(MembersRequest); ok && r.Name != "" {
		req.SetBasicAuth(r.Name, r.Password)
	}

	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, MaxResponseHeaderBytes: remote.HeaderLimit,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return c.dial(ctx) },
	}}
	res, err := client.Do(req)
	if err != nil {
		return nil, c.failure(ctx, err)
	} else if res.StatusCode == http.StatusOK {
		return res, nil
	}
	defer res.Body.Close()

	var refusal RefusedError
	body, err := remote.ReadAll(res.Body, "response", answerLimit)
	switch {
	case err != nil:
		return nil, c.failure(ctx, err)
	case res.StatusCode == http.StatusConflict && json.Unmarshal(body, &refusal) == nil && refusal.Reason != "":
		if res.Header.Get(marksField) == "" {
			translate(&refusal)
		}
		return nil, &refusal
	case res.StatusCode == http.StatusNotFound:
		return nil, errUnknownRoute
	}
	return nil, fmt.Errorf("the proxy at %s responded with %s: %s", c.Path, res.Status, body)
}

// Handle responds with the result of f as JSON, or with a RefusedError. For a POST, f continues
// even if the command disconnects.
func (r Route[Request, Answer]) Handle(mux *http.ServeMux, f func(context.Context, Request) (Answer, error)) {
	mux.HandleFunc(r.method+" "+r.path, func(w http.ResponseWriter, req *http.Request) {
		var asked Request
		if !decodeRequest(w, req, &asked) {
			return
		}
		if r, ok := any(&asked).(*MembersRequest); ok { // earlier releases send the user only in the header
			r.Name, r.Password, _ = req.BasicAuth()
		}

		ctx := req.Context()
		if r.method == http.MethodPost {
			ctx = context.WithoutCancel(ctx)
		}
		answer, err := f(ctx, asked)
		if err != nil {
			refuse(w, err)
			return
		}

		if req.Header.Get(marksField) == "" {
			_ = json.NewEncoder(w).Encode(console.ForOutput(answer))
			return
		}
		w.Header().Set(marksField, "1")
		_ = json.NewEncoder(w).Encode(answer)
	})
}

// decodeRequest reads the whole body, which may be empty, into asked. If that fails, it responds and returns false.
func decodeRequest(w http.ResponseWriter, req *http.Request, asked any) bool {
	body, err := remote.ReadAll(req.Body, "request", requestLimit)
	if err == nil && len(body) > 0 {
		err = json.Unmarshal(body, asked)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
	return err == nil
}
