why: The node list is A C E B D F; a resource failure on C leads to the next node in it, and to A only after F.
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
