why: An online group moves off a node that is no longer a possible owner.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [APP must not run on NODE1, SQL is released]
plan:
  - assign SQL to NODE2
because:
  - resource APP may no longer run on NODE1; NODE2 is one of the other nodes that can take it
then: {SQL: NODE2}
