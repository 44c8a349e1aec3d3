why: The node list is A C E B D F. When A fails, its group goes to the next node in the list.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: A, preferred: [A, C, E], resources: {APP: }}
event: [A dies]
plan:
  - assign SQL to C
because:
  - A went down; C is the next preferred owner that can take it
then: {SQL: C}
