why: A failback that is waiting for its delay is still due after the owner has restarted, as after a power loss.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, homecoming: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE2 returns, it is decided]
plan:
  - move SQL NODE2 -> NODE1 (failback)
because:
  - 'failback: NODE1 can take it again and is preferred to NODE2'
then: {SQL: NODE1}
