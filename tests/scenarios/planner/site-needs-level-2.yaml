why: Below functional level 2, sites do not affect placement.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    G1: {owner: S1}
    G2: {owner: S1}
    G3: {owner: S1}
    G4: {owner: S1}
level: 1
event: [S1 dies]
plan:
  - assign G1 to N1
  - assign G2 to S2
  - assign G3 to N1
  - assign G4 to N2
because:
  - S1 went down; N1 is one of the nodes that can take it
  - S1 went down; S2 is one of the nodes that can take it
  - S1 went down; N1 is one of the nodes that can take it
  - S1 went down; N2 is one of the nodes that can take it
then: {G1: N1, G2: S2, G3: N1, G4: N2}
