why: An offline group moves to its new preferred site, even with manual failover. A running one stays.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    A: {owner: N1, wanted: false, manual: true, resources: {X: {wanted: false, state: Offline}}}
    B: {owner: N1, resources: {APP: }}
event: [A prefers site South, B prefers site South, A is released]
plan:
  - assign A to S2
because:
  - its preferred site is now South; S2 is one of the other nodes in the preferred site South that can take it
then: {A: S2, B: N1}
