why: An instance moves to the spare when its node is no longer a possible owner.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {SITE: {}}}
event: [SITE must not run on NODE2, 'WEB#2 is released']
plan:
  - assign WEB#2 to NODE3
because:
  - resource SITE#2 may no longer run on NODE2; NODE3 is the only other node that can take it; NODE1 already has an instance of WEB
then: {WEB#1: NODE1, WEB#2: NODE3}
