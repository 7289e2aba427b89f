package datapath

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
)

// setOfFirstLayout is only in the tables of releases whose marks lacked ownBit.
const setOfFirstLayout = "leaving"

// upgradeMarks adds ownBit to the connections of our addresses that such a release has
// marked. Its rules ignore that bit, so they work until the table is replaced, and after a rollback.
func (k *Kernel) upgradeMarks() error {
	if !k.oldMarks || len(k.want.Gateways) == 0 || ownBitOf(k.want) == 0 {
		return nil
	}
	ours, old := map[netip.Addr]bool{}, []mark{}
	for _, e := range k.want.Entries {
		ours[e.Address] = true
	}
	for _, g := range k.want.Gateways {
		m := marksOf(k.want, g.Number)
		old = append(old, mark{m.replies.value &^ ownBit, m.replies.mask}, mark{m.egress.value &^ ownBit, m.egress.mask})
	}
	err := changeFlows(func(f flow) *nl.NetlinkRequest {
		has := f.mark()
		_, asked := f.ends(nl.CTA_TUPLE_ORIG)
		_, answered := f.ends(nl.CTA_TUPLE_REPLY)
		if !ours[asked] && !ours[answered] || !slices.ContainsFunc(old, func(m mark) bool { return has&m.mask == m.value }) {
			return nil
		}
		request := f.request(nl.IPCTNL_MSG_CT_NEW)
		request.AddData(nl.NewRtAttr(nl.CTA_MARK, binary.BigEndian.AppendUint32(nil, has|ownBit)))
		return request
	}, nil)
	if err != nil {
		return fmt.Errorf("take over the marks of connections: %w", err)
	}
	return nil
}
