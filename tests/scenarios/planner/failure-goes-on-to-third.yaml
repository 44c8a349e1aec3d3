why: A group that also fails on its second node moves to the third.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], resources: {APP: }}
event: [APP fails, everything settles, 1 seconds pass, APP fails]
plan:
  - move SQL NODE2 -> NODE3 (a resource failed)
because:
  - APP failed; NODE3 is the next preferred owner that can take it
then: {SQL: NODE3}
