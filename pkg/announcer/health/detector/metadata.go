package detector

import (
	"encoding/binary"
	"math"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// MaxPadding bounds the padding of Detector.Metadata.
	MaxPadding = 64

	// MaxKeyIDs is the maximum total length of a member's gossip key IDs, in bytes.
	MaxKeyIDs = 32

	maxMetadata = 512           // memberlist's limit
	maxRules    = math.MaxInt32 // the highest accepted version of the election rules
	maxConfig   = 16            // the length of a configuration hash
	maxUnfit    = 32            // the length of a plan.Reason
	maxAddress  = 16
)

// Metadata flags. Their values are part of the wire format. Readers ignore unknown flags.
const (
	flagPassive byte = 1 << iota
	flagDraining
	flagLeaving
	flagSettling
	flagStale
	flagNoAPI
	flagEstablished
	flagRestarting
)

// The second byte of flags, which follows the key IDs.
const (
	flagWatches     byte = 1
	flagBondDelay   byte = 1 << 1 // a bond delay follows the ping address
	flagNoSession   byte = 1 << 2
	flagDigest      byte = 1 << 3 // a digest follows the bond delay
	flagKeeping     byte = 1 << 4
	flagSysctlsOff  byte = 1 << 5
	flagTerminating byte = 1 << 7
)

// The third byte of flags, which follows the digest. It is omitted if no flag is set.
const (
	flagProxyAnswers byte = 1 << iota
	flagProxyEnded
	flagLostSessions // the lost sessions follow this byte
	flagBooted
)

// metadata is the state that a member gossips about itself. It encodes to about 40 bytes, and
// always fewer than 160, plus padding and 5 bytes for each lost session.
//
// The format must stay compatible with the previous release, so new fields go at the end. Readers
// ignore trailing data, and leave missing fields zero.
type metadata struct {
	passive  bool // the announcer takes no IPs yet
	draining bool // the announcer is giving up its IPs
	leaving  bool // marks a good-bye; never gossiped, only sent directly
	rules    int  // the newest version of the election rules that the announcer supports

	instanceID  uint64 // a random number per process
	incarnation uint64 // raised when the process receives a death notice
	seq         uint64 // incremented on each metadata change within an instance
	linksSeq    uint64 // the seq of the newest linkTable; 0: none was published yet

	padding int // how many zero bytes encode adds

	// See plan.Standing.
	settling, stale, noAPI, keeping, noSession, sysctlsOff, booted bool

	established bool // see State.Established

	config string // hash of the configuration
	unfit  string // a plan.Reason
	keyIDs string // the IDs of the announcer's gossip keys, concatenated

	watchesHosts bool       // the announcer pings other hosts
	terminating  bool       // the announcer is draining because its process is stopping
	restarting   bool       // the process is stopping, and its node should keep its IPs
	echoAddress  netip.Addr // where to ping the host; invalid means its gossip address

	bondDelay time.Duration // how long the host's bond may take to fail over, in whole milliseconds
	digest    plan.Digest   // summarizes the IPs that the member announces

	proxy        plan.ProxyState
	lostSessions plan.PeerFamilies
}

// encode returns the wire form of md.
func (md metadata) encode() []byte {
	b := make([]byte, 0, 160+MaxPadding)
	b = append(b, formatVersion, md.flags())
	b = binary.AppendUvarint(b, uint64(md.rules))
	b = binary.BigEndian.AppendUint64(b, md.instanceID)
	b = binary.AppendUvarint(b, md.incarnation)
	b = binary.AppendUvarint(b, md.seq)
	b = binary.AppendUvarint(b, md.linksSeq)
	b = appendChunk(b, make([]byte, md.padding))
	b = appendChunk(b, md.config)
	b = appendChunk(b, md.unfit)
	b = appendChunk(b, md.keyIDs)
	b = append(b, md.moreFlags())
	b = appendChunk(b, md.echoAddress.AsSlice())
	if md.bondDelay > 0 {
		b = binary.AppendUvarint(b, uint64(md.bondDelay.Milliseconds()))
	}
	if md.digest != 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(md.digest))
	}
	if third := md.thirdFlags(); third != 0 {
		b = append(b, third)
	}
	if md.lostSessions != "" {
		b = appendChunk(b, string(md.lostSessions))
	}
	return b
}

// flags returns the first byte of flags.
func (md metadata) flags() byte {
	return flag(md.passive, flagPassive) | flag(md.draining, flagDraining) | flag(md.leaving, flagLeaving) |
		flag(md.settling, flagSettling) | flag(md.stale, flagStale) | flag(md.noAPI, flagNoAPI) |
		flag(md.established, flagEstablished) | flag(md.restarting, flagRestarting)
}

// moreFlags returns the second byte of flags.
func (md metadata) moreFlags() byte {
	return flag(md.watchesHosts, flagWatches) | flag(md.bondDelay > 0, flagBondDelay) | flag(md.noSession, flagNoSession) |
		flag(md.digest != 0, flagDigest) | flag(md.keeping, flagKeeping) | flag(md.terminating, flagTerminating) |
		flag(md.sysctlsOff, flagSysctlsOff)
}

// thirdFlags returns the third byte of flags.
func (md metadata) thirdFlags() byte {
	return flag(md.proxy == plan.ProxyAnswers, flagProxyAnswers) | flag(md.proxy == plan.ProxyEnded, flagProxyEnded) |
		flag(md.lostSessions != "", flagLostSessions) | flag(md.booted, flagBooted)
}

// active reports whether the announcer announces its own IPs: it is not passive, leaving or
// restarting.
func (md metadata) active() bool { return !md.passive && !md.leaving && !md.restarting }

// significant returns a copy of md without the fields that affect neither the View nor a host
// record. An update to only those fields triggers no reconcile pass.
func (md metadata) significant() metadata {
	md.seq = 0
	md.padding = 0
	md.established = false // only read when a member joins
	md.keyIDs = ""
	return md
}

// supersededBy reports whether next comes from a different process than md, or from the same
// process after it has learned that it was declared dead (a later incarnation).
func (md metadata) supersededBy(next metadata) bool {
	return next.instanceID != md.instanceID || next.incarnation > md.incarnation
}

// decodeMetadata decodes metadata written by this release, or by an earlier or later one.
func decodeMetadata(b []byte) (metadata, error) {
	if len(b) > maxMetadata {
		return metadata{}, ErrMalformed
	}
	r := reader{buf: b}
	r.version()
	flags := r.byte()
	md := metadata{
		passive:     flags&flagPassive != 0,
		draining:    flags&flagDraining != 0,
		leaving:     flags&flagLeaving != 0,
		settling:    flags&flagSettling != 0,
		stale:       flags&flagStale != 0,
		noAPI:       flags&flagNoAPI != 0,
		established: flags&flagEstablished != 0,
		restarting:  flags&flagRestarting != 0,
		rules:       r.number(maxRules),
		instanceID:  r.uint64(),
		incarnation: r.uvarint(),
		seq:         r.uvarint(),
		linksSeq:    r.uvarint(),
	}
	r.chunk(MaxPadding) // dropped, so that metadata with the same content compare equal

	// The following groups of fields are optional, because the control plane's static pods may be
	// of any earlier release.
	if len(r.buf) > 0 {
		md.config = r.alphanumeric(maxConfig)
		md.unfit = r.alphanumeric(maxUnfit)
		md.keyIDs = string(r.chunk(MaxKeyIDs))
	}
	if len(r.buf) > 0 {
		more := r.byte()
		md.watchesHosts = more&flagWatches != 0
		md.keeping = more&flagKeeping != 0
		md.terminating = more&flagTerminating != 0
		md.noSession = more&flagNoSession != 0
		md.sysctlsOff = more&flagSysctlsOff != 0
		md.echoAddress, _ = netip.AddrFromSlice(r.chunk(maxAddress))
		if more&flagBondDelay != 0 {
			md.bondDelay = time.Duration(min(r.uvarint(), uint64(maxBondDelay.Milliseconds()))) * time.Millisecond
		}
		if more&flagDigest != 0 {
			md.digest = plan.Digest(r.uint64())
		}
	}
	if len(r.buf) > 0 {
		third := r.byte()
		md.booted = third&flagBooted != 0
		switch {
		case third&flagProxyAnswers != 0:
			md.proxy = plan.ProxyAnswers
		case third&flagProxyEnded != 0:
			md.proxy = plan.ProxyEnded
		}
		if third&flagLostSessions != 0 {
			md.lostSessions = plan.PeerFamilies(r.alphanumeric(plan.MaxPeerFamiliesLength))
		}
	}
	if err := r.err(); err != nil {
		return metadata{}, err
	}
	return md, nil
}

// alphanumeric reads a string of at most limit bytes. Anything but ASCII letters and digits is a
// decoding error, because the string appears in logs and debug pages.
func (r *reader) alphanumeric(limit int) string {
	b := r.chunk(limit)
	for _, c := range b {
		if (c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') {
			r.bad = true
			return ""
		}
	}
	return string(b)
}

// standing returns the member's self-reported health, which determines its rank in the election.
func (md metadata) standing() plan.Standing {
	return plan.Standing{
		Settling: md.settling, Keeping: md.keeping, Stale: md.stale, NoAPI: md.noAPI, NoSession: md.noSession, Unfit: plan.Reason(md.unfit),
		SysctlsOff: md.sysctlsOff, Proxy: md.proxy, LostSessions: md.lostSessions, Booted: md.booted,
	}
}

// asMember builds a member's entry in the View from its metadata, name and interfaces.
func (md metadata) asMember(name string, links []plan.Link) plan.Member {
	return plan.Member{
		Name: name, Rules: md.rules, Passive: md.passive, Draining: md.draining, Stopped: md.restarting, Ending: md.terminating,
		Standing: md.standing(), Config: md.config, Links: links, Silence: md.bondDelay, Claims: md.digest,
	}
}
