why: Without a spare node, the instance of a failed node waits. A node never gets a second instance of a group.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: paused}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {SITE: {}}}
event: [NODE1 dies]
plan:
  - nobody takes WEB#1
because:
  - 'no node can take it: NODE1 is down; NODE2 already has an instance of WEB; NODE3 is paused'
then: {WEB#1: null, WEB#2: NODE2}
