why: The node list is A C E B D F. After a resource failure on C, the group goes to the next node, with A after F.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: C, preferred: [A, C, E], resources: {APP: }}
event: [APP fails]
plan:
  - move SQL C -> E (a resource failed)
because:
  - APP failed; E is the next preferred owner that can take it
then: {SQL: E}
