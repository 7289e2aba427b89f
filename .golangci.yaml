version: "2"
linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  settings:
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Closer).Close
        - (io.ReadCloser).Close
        - (*bufio.Writer).WriteString
        - (*bufio.Writer).Write
        - (*text/tabwriter.Writer).Flush
        - (*github.com/mdlayher/packet.Conn).Close
        - (net.PacketConn).Close
        - (github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2.Conn).Close
        - (github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2.Reporter).Close
    staticcheck:
      checks: [all, -QF*, -ST1003, -ST1016] # QF are an editor's rewrites; the others are about names
  exclusions:
    rules:
      - path: _test\.go$
        linters: [errcheck]
      # The lab cleans up as well as it can. The linter's cache may name the file in another checkout.
      - path: (^|/)test/lab/
        linters: [errcheck]
        text: (Close|RemoveAll|Release)`
      # One template is for clusters that still have Cluster API's v1beta1. Version 2.12 quotes the path.
      - linters: [staticcheck]
        text: 'SA1019: "?sigs.k8s.io/cluster-api/api/.*/v1beta1"? is deprecated'
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
