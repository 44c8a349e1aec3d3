why: The node list is A C E B D F. After a resource failure on F, the group goes to the next node, with A after F.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: F, preferred: [A, C, E], resources: {APP: }}
event: [APP fails]
plan:
  - move SQL F -> A (a resource failed)
because:
  - APP failed; A is the next preferred owner that can take it
then: {SQL: A}
