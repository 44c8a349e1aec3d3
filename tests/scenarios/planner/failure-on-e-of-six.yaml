why: The node list is A C E B D F. After a resource failure on E, the group goes to the next node, with A after F.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: E, preferred: [A, C, E], resources: {APP: }}
event: [APP fails]
plan:
  - move SQL E -> B (a resource failed)
because:
  - APP failed; B is the next node that can take it
then: {SQL: B}
