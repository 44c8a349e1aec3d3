why: A group that runs outside its preferred site fails over to its neighbour.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  preferred_site: South
  groups:
    SQL: {owner: N1, resources: {APP: }}
event: [N1 dies]
plan:
  - assign SQL to N2
because:
  - N1 went down; N2 is the only node in site North that can take it
then: {SQL: N2}
