package director

// HostHeader returns the Host header for our own requests to the member.
func (e *Endpoint) HostHeader() string {
	if e.Network == "unix" {
		return "localhost"
	}
	return e.Address
}
