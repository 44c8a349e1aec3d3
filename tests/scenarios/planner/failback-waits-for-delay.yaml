why: Failback waits until a node that has just rejoined has been up for the failback delay.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns]
trials: {NODE1: [4, 1]}
plan:
  - look again at 12:00:06
because:
  - a group waits for that moment
then: {SQL: NODE2}
