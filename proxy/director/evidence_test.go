package director

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/certs"
)

func TestEvidenceOfTwoURLs(t *testing.T) {
	d, list := unchecked(0), members("http://a:2379")
	list[0].ClientURLs = append(list[0].ClientURLs, "http://b:2379")
	d.Update(list)
	a, b, start := find(d, "http://a:2379"), find(d, "http://b:2379"), time.Now().Add(-time.Hour)
	a.recordCheck(start, down, errSilent)
	(&RelayOptions{Counters: &stats.Counters{}}).Record(b, Kind{}, stats.Stored, start.Add(time.Minute))
	if seen := d.Evidence().Members[1]; seen.IsBad() {
		t.Errorf("one URL works, but got %+v", seen)
	}
	b.recordCheck(start.Add(2*time.Minute), down, errSilent)
	if since := d.Evidence().Members[1].Since(); since == nil || !since.Equal(start.Add(2*time.Minute)) {
		t.Errorf("got %v, want the time of the second failure", since)
	}
}

// An expired certificate is reported although it is refused. A renewed one is found without a new connection.
func TestCertificates(t *testing.T) {
	ca, err := certs.NewAuthority("ca")
	if err != nil {
		t.Fatal(err)
	}
	var presented atomic.Pointer[tls.Config]
	present := func(left time.Duration) {
		pair, err := ca.Issue(time.Now().Add(left), x509.ExtKeyUsageServerAuth)
		if err != nil {
			t.Fatal(err)
		}
		presented.Store(&tls.Config{Certificates: []tls.Certificate{pair}})
	}
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return presented.Load(), nil }}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	d := unchecked(0)
	d.TLS, d.AnswerTimeout = new(atomic.Pointer[tls.Config]), patience
	d.TLS.Store(&tls.Config{RootCAs: ca.Pool()})
	d.Update(members(s.URL))
	e := d.Endpoints()[0]
	e.ctx = t.Context()

	present(-time.Hour)
	if _, err := e.Dial(t.Context(), "http/1.1"); err == nil || e.Certificate() == nil || e.Certificate().NotAfter.After(time.Now()) {
		t.Fatalf("got %v and %v", err, e.Certificate())
	}
	present(time.Hour)
	for _, age := range []time.Duration{0, renewalWait} {
		e.Certificate().askedAt = time.Now().Add(-age)
		e.lookForRenewal()
		d.tasks.Wait()
		if isRenewed := e.Certificate().NotAfter.After(time.Now()); isRenewed != (age > 0) {
			t.Errorf("after %v, got %v", age, e.Certificate())
		}
	}
}
