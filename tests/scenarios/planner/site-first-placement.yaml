why: Groups start in their own preferred site, else in the cluster's. A preferred owner comes first.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  preferred_site: South
  groups:
    A: {}
    B: {}
    C: {site: north}
    D: {preferred: [N2]}
plan:
  - assign A to S1
  - assign B to S2
  - assign C to N1
  - assign D to N2
because:
  - the group was created; S1 is one of the nodes in the preferred site South that can take it
  - the group was created; S2 is the least loaded node in the preferred site South that can take it
  - the group was created; N1 is one of the nodes in the preferred site North that can take it
  - the group was created; N2 is the first preferred owner that can take it
then: {A: S1, B: S2, C: N1, D: N2}
