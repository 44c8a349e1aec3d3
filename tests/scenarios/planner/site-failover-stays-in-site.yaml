why: The groups of a failed node go to its neighbour, although the nodes in the other site have fewer groups.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    G1: {owner: S1}
    G2: {owner: S1}
    G3: {owner: S1}
    G4: {owner: S1}
event: [S1 dies]
plan:
  - assign G1 to S2
  - assign G2 to S2
  - assign G3 to S2
  - assign G4 to S2
because:
  - S1 went down; S2 is the only node in site South that can take it
  - S1 went down; S2 is the only node in site South that can take it
  - S1 went down; S2 is the only node in site South that can take it
  - S1 went down; S2 is the only node in site South that can take it
then: {G1: S2, G2: S2, G3: S2, G4: S2}
