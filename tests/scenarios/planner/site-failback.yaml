why: Groups with automatic failback return to their preferred site, and share its nodes.
given:
  nodes: {N1: up, N2: up, S1: down, S2: down}
  sites: {North: [N1, N2], South: [S1, S2]}
  preferred_site: South
  groups:
    A: {owner: N1, failback: true}
    B: {owner: N2, failback: true}
    C: {owner: N1}
event: [S1 returns, S2 returns]
plan:
  - move A N1 -> S1 (failback)
  - move B N2 -> S2 (failback)
because:
  - 'failback: S1 is in its preferred site South and can take it'
  - 'failback: S2 is in its preferred site South and can take it'
then: {A: S1, B: S2, C: N1}
