why: When the whole site is lost, its groups are spread over the other one.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    A: {owner: S1}
    B: {owner: S2}
event: [S1 dies, S2 dies]
plan:
  - assign A to N2
  - assign B to N1
because:
  - S1 went down; N2 is one of the nodes that can take it
  - S2 went down; N1 is the least loaded node that can take it
then: {A: N2, B: N1}
