why: A group does not fail back between two nodes of its preferred site.
given:
  nodes: {N1: up, N2: up, S1: down, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  preferred_site: South
  groups:
    A: {owner: S2, failback: true}
event: [S1 returns]
plan: []
because: []
then: {A: S2}
