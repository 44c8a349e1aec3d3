why: A failed resource moves its group within the site, although the next node is in the other one.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    SQL: {owner: N2, resources: {APP: }}
event: [APP fails]
plan:
  - move SQL N2 -> N1 (a resource failed)
because:
  - APP failed; N1 is the only other node in site North that can take it
then: {SQL: N1}
