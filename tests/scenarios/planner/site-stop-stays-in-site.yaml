why: The groups of a node that stops stay in its site.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    G1: {owner: S1}
    G2: {owner: S1}
event: [S1 is being stopped, everything settles]
plan: []
because: []
then: {G1: S2, G2: S2}
