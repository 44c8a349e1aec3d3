why: The node list is A C E B D F. After a resource failure on D, the group goes to the next node, with A after F.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: D, preferred: [A, C, E], resources: {APP: }}
event: [APP fails]
plan:
  - move SQL D -> F (a resource failed)
because:
  - APP failed; F is the next node that can take it
then: {SQL: F}
