package h1

import "container/list"

// waiters orders the requests of a queue. Client addresses are served round-robin, so that one client's burst doesn't
// delay the other clients. The requests of each address stay in order.
type waiters struct {
	clients list.List                // one non-empty *list.List of *waiter for each client; the first is served next
	byIP    map[string]*list.Element // each client's element in clients
}

// waiter is a request that receives exactly one grant.
type waiter struct {
	ip      string
	granted chan grant
	place   *list.Element // the element in its client's list of requests; nil after the grant
}

func (ws *waiters) isEmpty() bool { return ws.clients.Len() == 0 }

func (ws *waiters) add(ip string) *waiter {
	if ws.byIP == nil {
		ws.byIP = map[string]*list.Element{}
	}
	if ws.byIP[ip] == nil {
		ws.byIP[ip] = ws.clients.PushBack(list.New())
	}
	w := &waiter{ip: ip, granted: make(chan grant, 1)}
	w.place = ws.byIP[ip].Value.(*list.List).PushBack(w)
	return w
}

// grantNext ends the wait of the request whose turn it is, and reports whether a request was waiting.
func (ws *waiters) grantNext(g grant) bool {
	client := ws.clients.Front()
	if client == nil {
		return false
	}
	ws.clients.MoveToBack(client)
	ws.grant(client.Value.(*list.List).Front().Value.(*waiter), g)
	return true
}

// grant ends a request's wait, unless it already has its grant.
func (ws *waiters) grant(w *waiter, g grant) {
	if w.place == nil {
		return
	}
	client := ws.byIP[w.ip]
	requests := client.Value.(*list.List)
	requests.Remove(w.place)
	w.place = nil
	if requests.Len() == 0 {
		ws.clients.Remove(client)
		delete(ws.byIP, w.ip)
	}
	w.granted <- g
}
