why: A move that names a node in the other site starts a waiting group there.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    SQL: {owner: S1, manual: true, resources: {APP: }}
event: [S1 dies, S2 dies, SQL moves to N2]
plan:
  - assign SQL to N2
because:
  - ada moved it
then: {SQL: N2}
