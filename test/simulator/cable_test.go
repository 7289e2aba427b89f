package simulator

import "time"

// A networkDaemon is the program that configures a host's interfaces. It determines what happens to
// their addresses and routes when the carrier goes.
type networkDaemon int

const (
	keepsAddresses networkDaemon = iota // as with IgnoreCarrierLoss=yes
	networkd
	networkManager
)

// removalDelays contains the time from the loss of a carrier to the removal of the addresses, with
// the defaults of systemd-networkd 252 and NetworkManager 1.42.
var removalDelays = map[networkDaemon]time.Duration{networkd: 0, networkManager: 7 * time.Second}

// slowDHCP is how long after the carrier an address returns by DHCP, behind a port that is silent at
// first.
const slowDHCP = 4 * time.Second

// hostModel describes how a host configures its interfaces. The zero value keeps their addresses.
type hostModel struct {
	manager      networkDaemon
	addressDelay time.Duration // from the return of the carrier to the return of removed addresses
}

// cable is the carrier of a link, and its effect on the link's addresses. Its methods run inside change.
type cable struct {
	net  *network
	host hostModel

	cuts       int // how many faults take the carrier away
	lost, back time.Time

	unconfigured bool        // the host has removed the link's addresses and routes
	pending      *time.Timer // changes unconfigured; nil if the host has nothing to do
}

// up reports whether the link has a carrier, and so carries frames.
func (c *cable) up() bool { return c.cuts == 0 }

// carriesIP reports whether the link has a carrier and its addresses.
func (c *cable) carriesIP() bool { return c.up() && !c.unconfigured }

// awaitsAddress reports whether the link has regained its carrier, but not yet its addresses.
func (c *cable) awaitsAddress() bool { return c.up() && c.unconfigured }

func (c *cable) cut() {
	c.cuts++
	c.lost = time.Now()
	if delay, removes := removalDelays[c.host.manager]; removes && c.cuts == 1 {
		c.setUnconfigured(true, delay)
	}
}

func (c *cable) repair() {
	c.cuts--
	c.back = time.Now()
	if c.up() {
		c.setUnconfigured(false, c.host.addressDelay)
	}
}

// setUnconfigured makes the host remove or restore the addresses after a delay. It cancels an earlier
// request that is still waiting.
func (c *cable) setUnconfigured(unconfigured bool, delay time.Duration) {
	c.pending = nil
	if delay == 0 || c.unconfigured == unconfigured {
		c.unconfigured = unconfigured
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(delay, func() {
		c.net.change(func() {
			if c.pending == timer {
				c.setUnconfigured(unconfigured, 0)
			}
		})
	})
	c.pending = timer
}

func (m *machine) unplug() { m.management.cut(); m.service.cut() }
func (m *machine) plug()   { m.management.repair(); m.service.repair() }

// cableOf returns the cable of the machine's link with the given index.
func (m *machine) cableOf(index int) *cable {
	if index == managementLAN {
		return &m.management
	}
	return &m.service
}
