//go:build linux

package main

import (
	"encoding/binary"
	"encoding/json"
	"log"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

const (
	port    = ":8000"
	timeout = 2 * time.Second
)

func (p *probe) listenForPeers(addr string) {
	reply := func(remote string) report.Reply {
		return report.Reply{Service: p.service, Source: netip.MustParseAddrPort(remote).Addr()}
	}
	mux := http.NewServeMux()
	handle(mux, "/", func(r *http.Request) any { return reply(r.RemoteAddr) })
	handle(mux, "/health", func(r *http.Request) any {
		if !p.healthy.Load() {
			return nil
		}
		return reply(r.RemoteAddr)
	})
	handle(mux, "/call-back", func(r *http.Request) any {
		result := reply(r.RemoteAddr)
		if onLink(result.Source) {
			result.Callback = get(result.Source.String(), "/").Service
		}
		return result
	})
	tcp := must(net.Listen("tcp4", addr))
	go func() { log.Fatal(http.Serve(tcp, mux)) }()

	udp := must(net.ListenPacket("udp4", addr))
	go func() {
		for {
			_, from, err := udp.ReadFrom(make([]byte, 1))
			check(err)
			if _, err := udp.WriteTo(must(json.Marshal(reply(from.String()))), from); err != nil {
				log.Print(err)
			}
		}
	}()
}

func contact(host string) report.Contact {
	c := report.Contact{Addrs: lookup(host)}
	if len(c.Addrs) == 0 || !onLink(c.Addrs[0]) {
		return c
	}
	addr := c.Addrs[0].String()
	if names, _ := net.LookupAddr(addr); len(names) > 0 {
		c.Reverse = strings.TrimSuffix(names[0], ".")
		c.ReverseAddrs = lookup(c.Reverse)
	}
	var wg sync.WaitGroup
	wg.Go(func() { c.TCP = get(addr, "/call-back") })
	wg.Go(func() { _ = json.Unmarshal(exchange("udp4", addr+port, []byte{0}), &c.UDP) })
	wg.Go(func() { c.Ping = ping(addr) })
	wg.Wait()
	return c
}

// lookup returns nothing for a name that does not resolve.
func lookup(host string) []netip.Addr {
	found, _ := net.LookupHost(host)
	var addrs []netip.Addr
	for _, text := range found {
		addrs = append(addrs, netip.MustParseAddr(text))
	}
	return addrs
}

// onLink reports whether an address is on a network of the container. Packets to others could leave the lab.
func onLink(addr netip.Addr) bool {
	return slices.ContainsFunc(interfaces(), func(i report.Interface) bool { return i.Addr.Contains(addr) })
}

func get(host, path string) report.Reply {
	client := http.Client{
		Timeout:   3 * timeout, // includes the server's callback
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: (&net.Dialer{Timeout: timeout}).DialContext},
	}
	var reply report.Reply
	response, err := client.Get("http://" + host + port + path)
	if err != nil {
		log.Print(err)
		return reply
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&reply); err != nil {
		log.Print(err)
	}
	return reply
}

// exchange sends a packet, and returns the response or nothing.
func exchange(network, addr string, packet []byte) []byte {
	conn, err := net.Dial(network, addr)
	if err != nil {
		return nil
	}
	defer conn.Close()
	check(conn.SetDeadline(time.Now().Add(timeout)))
	if _, err := conn.Write(packet); err != nil {
		return nil
	}
	response := make([]byte, 512)
	n, _ := conn.Read(response)
	return response[:n]
}

// ping needs root in the container.
func ping(addr string) bool {
	conn, err := net.DialIP("ip4:icmp", nil, &net.IPAddr{IP: net.ParseIP(addr)})
	if err != nil {
		return false
	}
	defer conn.Close()
	check(conn.SetDeadline(time.Now().Add(timeout)))
	const echoRequest, echoReply = 8, 0
	if _, err := conn.Write([]byte{echoRequest, 0, 0xf7, 0xff, 0, 0, 0, 0}); err != nil { // f7ff is the checksum
		return false
	}
	packet := make([]byte, 512)
	for {
		if _, _, err := conn.ReadFrom(packet); err != nil {
			return false
		}
		if packet[0] == echoReply {
			return true
		}
	}
}

// broadcast returns the services that respond to a broadcast on the network of the default route.
func broadcast() []string {
	conn := must(net.ListenPacket("udp4", ":0"))
	defer conn.Close()
	must(conn.WriteTo([]byte{0}, must(net.ResolveUDPAddr("udp4", net.IPv4bcast.String()+port))))
	check(conn.SetDeadline(time.Now().Add(timeout)))
	var services []string
	packet := make([]byte, 512)
	for {
		n, _, err := conn.ReadFrom(packet)
		if err != nil {
			return services
		}
		var reply report.Reply
		check(json.Unmarshal(packet[:n], &reply))
		services = append(services, reply.Service)
	}
}

func interfaces() []report.Interface {
	var list []report.Interface
	for _, i := range must(net.Interfaces()) {
		for _, a := range must(i.Addrs()) {
			prefix := netip.MustParsePrefix(a.String())
			if prefix.Addr().Is4() && !prefix.Addr().IsLoopback() {
				list = append(list, report.Interface{Name: i.Name, Addr: prefix, MTU: i.MTU})
			}
		}
	}
	return list
}

func defaultGateway() netip.Addr {
	for _, route := range readTable("/proc/net/route") {
		if route[1] == "00000000" {
			var addr [4]byte
			binary.NativeEndian.PutUint32(addr[:], uint32(must(strconv.ParseUint(route[2], 16, 32))))
			return netip.AddrFrom4(addr)
		}
	}
	return netip.Addr{}
}
