why: Groups of a strict class never share a node.
nodes: 2
groups:
  DC1: {owner: NODE1, wanted: false}
  DC2: {owner: NODE1, wanted: false}
set:
  DC1: {StrictAntiAffinity: dc}
  DC2: {StrictAntiAffinity: dc}
event: [[DC1 is started, DC2 is started], NODE2 dies]
steps:
- DC1 is started, DC2 is started:
  - start DC1 on NODE1
  - start DC2 on NODE2
- NODE2 dies:
  - stop DC2 on NODE2
then:
  DC1: NODE1
  DC2: blocked, because NODE2 is down; NODE1 hosts DC1, which has strict anti-affinity with DC2
