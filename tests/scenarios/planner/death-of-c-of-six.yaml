why: The node list is A C E B D F. When C fails, its group goes to the next node in the list.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: C, preferred: [A, C, E], resources: {APP: }}
event: [C dies]
plan:
  - assign SQL to E
because:
  - C went down; E is the next preferred owner that can take it
then: {SQL: E}
