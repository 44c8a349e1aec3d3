why: A group starts elsewhere if its preferred site is down.
given:
  nodes: {N1: up, N2: up, S1: down, S2: down}
  sites: {North: [N1, N2], South: [S1, S2]}
  preferred_site: South
  groups:
    A: {}
plan:
  - assign A to N1
because:
  - the group was created; N1 is one of the nodes that can take it
then: {A: N1}
