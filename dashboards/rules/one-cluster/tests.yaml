# Unit tests for promtool. Generated from dashboards/src/rules.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: "CairnNoValidators: all four are down"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x5 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x5 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x5 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1+0x5 0+0x20'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x5 stale'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x5 stale'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x5 stale'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1+0x5 stale'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnNoValidators
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Prometheus reads the metrics of no validator: none runs, or none can be reached. Clients can neither write nor read.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoValidators.md","summary":"No validator of ledgers/demo responds"}
- name: "CairnNoValidators: only an observer is left"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",cairndb_io_observer="true"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",cairndb_io_observer="true"}'
    values: '1+0x30'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",cairndb_io_observer="true"}'
    values: '1+0x30'
  - series: 'cairn_build_info{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",cairndb_io_observer="true"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnNoValidators
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Prometheus reads the metrics of no validator: none runs, or none can be reached. Clients can neither write nor read.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoValidators.md","summary":"No validator of ledgers/demo responds"}
- name: "CairnNoQuorum: two of four are down"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x4 2+0x16'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4+0x4 2+0x16'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x4 2+0x16'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '4+0x4 2+0x16'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 -1+0x16'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x4 -1+0x16'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x4 -1+0x16'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1+0x4 -1+0x16'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnNoQuorum
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"No validator can reach more than two thirds of the voting power; the best connected one lacks 2. Until they are connected again nothing is decided: clients cannot write, reads continue.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoQuorum.md","summary":"Validators of ledgers/demo see no quorum"}
- name: "CairnNoLeader: a quorum without a leader"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0+0x16'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x4 0+0x16'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x4 0+0x16'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1+0x4 0+0x16'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnNoLeader
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Validators with 3 of the voting power are connected, and none of them sees a leader of the log, which protocols 1 and 2 need: new transactions are not ordered, clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoLeader.md","summary":"The log of ledgers/demo has no leader"}
- name: "CairnQuorumAtRisk: one of four is down"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '3+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnQuorumAtRisk
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Voting power of 1 is missing. The remaining validators are a quorum only if none of them fails: after one more loss, nothing is decided.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnQuorumAtRisk.md","summary":"One more loss stops ledgers/demo"}
- name: "CairnQuorumAtRisk: one of four is connected and does not vote, which only its own metrics show"
  interval: 1m
  input_series:
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_voting_power_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '4+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x20'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnQuorumAtRisk
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Voting power of 1 is missing. The remaining validators are a quorum only if none of them fails: after one more loss, nothing is decided.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnQuorumAtRisk.md","summary":"One more loss stops ledgers/demo"}
- name: "CairnChainStalled: transactions are pending, and nothing is decided"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '40+1x4 44+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '40+1x4 44+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '40+1x4 44+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '40+1x4 44+0x20'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnChainStalled
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"7 transactions are pending, there is a quorum, and no block was decided for five minutes: clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnChainStalled.md","summary":"The chain of ledgers/demo is stalled"}
- name: "CairnChainStalled: nothing is decided in protocol 3, which needs no leader"
  interval: 1m
  input_series:
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '3+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '7+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '44+0x20'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '44+0x20'
  alert_rule_test:
  - eval_time: 12m
    alertname: CairnChainStalled
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"7 transactions are pending, there is a quorum, and no block was decided for five minutes: clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnChainStalled.md","summary":"The chain of ledgers/demo is stalled"}
- name: "CairnRoundsHigh: every other block takes three rounds"
  interval: 1m
  input_series:
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+20x60'
  - series: 'cairn_rounds_sum{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+20x60'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+10x60'
  - series: 'cairn_rounds_count{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+10x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnRoundsHigh
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Validators often reject the first proposal of a block, or receive it too late. Validators that are down do not explain all of it. Commits are slow.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnRoundsHigh.md","summary":"Blocks of ledgers/demo take 2 rounds"}
- name: "CairnVoteLatencyHigh: most decisions take two seconds"
  interval: 1m
  input_series:
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="0.5"}'
    values: '0+2x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",le="0.5"}'
    values: '0+2x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+2x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",le="1.0"}'
    values: '0+2x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="2.5"}'
    values: '0+10x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",le="2.5"}'
    values: '0+10x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="+Inf"}'
    values: '0+10x60'
  - series: 'cairn_decision_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",le="+Inf"}'
    values: '0+10x60'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+10x60'
  - series: 'cairn_decision_seconds_count{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+10x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnVoteLatencyHigh
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"One block in ten takes that long or longer from its proposal to its decision: the network, the disks or the CPUs are slow. Commits are slow.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnVoteLatencyHigh.md","summary":"Voting in ledgers/demo takes 2.312s"}
- name: "CairnDoubleSign: the first piece of evidence"
  interval: 1m
  input_series:
  - series: 'cairn_evidence_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="votes"}'
    values: '_x10 1+0x10'
  - series: 'cairn_evidence_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",kind="votes"}'
    values: '_x10 1+0x10'
  alert_rule_test:
  - eval_time: 11m
    alertname: CairnDoubleSign
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Validators hold the proof that a key signed two different votes or proposals where one is allowed: a key was copied, a volume was restored, or a member is malicious. The ledger is correct while less than a third of the voting power does so.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDoubleSign.md","summary":"A validator of ledgers/demo signed two conflicting messages"}
- name: "CairnDoubleSign: another one, hours later"
  interval: 1m
  input_series:
  - series: 'cairn_evidence_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="votes"}'
    values: '1+0x120 2+0x30'
  - series: 'cairn_evidence_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",kind="votes"}'
    values: '1+0x120 2+0x30'
  alert_rule_test:
  - eval_time: 125m
    alertname: CairnDoubleSign
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Validators hold the proof that a key signed two different votes or proposals where one is allowed: a key was copied, a volume was restored, or a member is malicious. The ledger is correct while less than a third of the voting power does so.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDoubleSign.md","summary":"A validator of ledgers/demo signed two conflicting messages"}
- name: "CairnLogUnavailable: a quorum without a leader"
  interval: 1m
  input_series:
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x30'
  - series: 'cairn_protocol{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '3+0x30'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_order_absent{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0+0x26'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x4 0+0x26'
  alert_rule_test:
  - eval_time: 25m
    alertname: CairnLogUnavailable
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"No validator sees a leader of the log. Clients can write: batches go directly to all validators, and each proposer chooses their order.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogUnavailable.md","summary":"ledgers/demo decides blocks without its log"}
- name: "CairnLogBypassed: the log is late for nineteen batches of twenty"
  interval: 1m
  input_series:
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="direct"}'
    values: '0+95x60'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",path="direct"}'
    values: '0+95x60'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",path="log"}'
    values: '0+5x60'
  - series: 'cairn_batches_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",path="log"}'
    values: '0+5x60'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x60'
  - series: 'cairn_order_has_leader{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnLogBypassed
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"The log has a leader, and orders almost no batch in time. Clients can write. If the log is slow or busy, let proposers wait longer for it with log_wait_ms (spec.logWait on Kubernetes). If the members are too far apart for a log, the order direct is the remedy.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogBypassed.md","summary":"95% of the batches of ledgers/demo bypass the log"}
- name: "CairnLeaderDeposed: deposed every twenty minutes"
  interval: 1m
  input_series:
  - series: 'cairn_order_deposed{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '1+0x4 0+0x14 1+0x4 0+0x14 1+0x4 0+0x14 1+0x4 0+0x14'
  - series: 'cairn_order_deposed{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",validator="dave"}'
    values: '1+0x4 0+0x14 1+0x4 0+0x14 1+0x4 0+0x14 1+0x4 0+0x14'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnLeaderDeposed
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","validator":"dave"}
      exp_annotations: {"description":"It takes the lead of the log and does not order the batches of the others, who then replace it. Clients can write. Its disk or its line is too slow, or it is malicious.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLeaderDeposed.md","summary":"dave of ledgers/demo is deposed as leader again and again"}
- name: "CairnProposerPassedOver: a connected peer fails each turn that it gets"
  interval: 1m
  input_series:
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="bob"}'
    values: '0+0x60'
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",validator="bob"}'
    values: '0+0x60'
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '1+0x60'
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",validator="dave"}'
    values: '1+0x60'
  - series: 'cairn_peer_round_trip_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="bob"}'
    values: '0.01+0x60'
  - series: 'cairn_peer_round_trip_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",validator="bob"}'
    values: '0.01+0x60'
  - series: 'cairn_peer_round_trip_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",validator="dave"}'
    values: '0.9+0x60'
  - series: 'cairn_peer_round_trip_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",validator="dave"}'
    values: '0.9+0x60'
  - series: 'cairn_certificates_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+100x60'
  - series: 'cairn_certificates_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+100x60'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x60'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4+0x60'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x60'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnProposerPassedOver
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","validator":"dave"}
      exp_annotations: {"description":"It is connected, and its proposals are late or rejected, so the others take its turns. Clients can write. Its line, its disk or its CPU is too slow, or its clock is off.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnProposerPassedOver.md","summary":"dave of ledgers/demo keeps failing as proposer"}
- name: "CairnProposerPassedOver: only the failing validator is scraped"
  interval: 1m
  input_series:
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave",validator="dave"}'
    values: '1+0x60'
  - series: 'cairn_proposer_passed_over{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="dave",job="ledgers/other",instance="dave",validator="dave"}'
    values: '1+0x60'
  - series: 'cairn_certificates_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '0+100x60'
  - series: 'cairn_certificates_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="dave",job="ledgers/other",instance="dave"}'
    values: '0+100x60'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '4+0x60'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="dave",job="ledgers/other",instance="dave"}'
    values: '4+0x60'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="dave",job="ledgers/demo",instance="dave"}'
    values: '1+0x60'
  - series: 'cairn_quorum{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="dave",job="ledgers/other",instance="dave"}'
    values: '1+0x60'
  alert_rule_test:
  - eval_time: 50m
    alertname: CairnProposerPassedOver
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","validator":"dave"}
      exp_annotations: {"description":"It is connected, and its proposals are late or rejected, so the others take its turns. Clients can write. Its line, its disk or its CPU is too slow, or its clock is off.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnProposerPassedOver.md","summary":"dave of ledgers/demo keeps failing as proposer"}
- name: "cairn:validator_behind:blocks is 30"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '10'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '10'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '12'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '12'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '40'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '30'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '30'
  promql_expr_test:
  - expr: 'round(cairn:validator_behind:blocks{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice"}, 0.001)'
    eval_time: 0m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice"}'
      value: 30
- name: "cairn:validator_behind:blocks is 40"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '10'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '10'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '50'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '10'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '10'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '3'
  promql_expr_test:
  - expr: 'round(cairn:validator_behind:blocks{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice"}, 0.001)'
    eval_time: 0m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice"}'
      value: 40
- name: "CairnValidatorDown: one of two is down"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x4 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x25'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1+0x25'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnValidatorDown
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Other validators of the federation respond. This one does not run, or Prometheus cannot reach it. The ledger continues without it while there is a quorum.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorDown.md","summary":"alice of ledgers/demo does not respond"}
- name: "CairnValidatorRestarting: every few minutes"
  interval: 5m
  input_series:
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100 100 200 300 300 400 500 500 600 600'
  - series: 'process_start_time_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '100 100 200 300 300 400 500 500 600 600'
  alert_rule_test:
  - eval_time: 45m
    alertname: CairnValidatorRestarting
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Its process restarted 5 times within an hour. Its exit code has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorRestarting.md","summary":"alice of ledgers/demo restarts repeatedly"}
- name: "CairnPeersMissing: one of three is disconnected, and the alert names it"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="carol",job="ledgers/other",instance="carol"}'
    values: '1+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '3+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '3+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '3+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '3+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="carol",job="ledgers/other",instance="carol"}'
    values: '3+0x30'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '2+0x4 0+0x25'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '2+0x4 0+0x25'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '2+0x4 1+0x25'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '2+0x4 1+0x25'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="carol",job="ledgers/demo",instance="carol"}'
    values: '2+0x4 1+0x25'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="carol",job="ledgers/other",instance="carol"}'
    values: '2+0x4 1+0x25'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnPeersMissing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Prometheus sees no validator that is down: the network between them fails, or a member elsewhere is down. Each missing validator counts as lost.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPeersMissing.md","summary":"alice of ledgers/demo is not connected to 2 others"}
- name: "CairnPeersMissing: a validator that Prometheus does not scrape is down"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4+0x30'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '2+0x30'
  - series: 'cairn_peers_connected{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '2+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnPeersMissing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Prometheus sees no validator that is down: the network between them fails, or a member elsewhere is down. Each missing validator counts as lost.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPeersMissing.md","summary":"alice of ledgers/demo is not connected to 1 others"}
- name: "CairnValidatorNotVoting: a volume was lost, and with it the key"
  interval: 1m
  input_series:
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_voting{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x30'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4+0x30'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnValidatorNotVoting
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"It follows the chain and signs nothing: its voting power is missing. Its /status has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorNotVoting.md","summary":"alice of ledgers/demo does not vote"}
- name: "CairnValidatorLagging: it falls behind"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+30x40'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1000+30x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+60x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1000+60x40'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+60x40'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1000+60x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '1000+60x40'
  - series: 'cairn_best_peer_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '1000+60x40'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x40'
  - series: 'cairn_quorum_margin{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnValidatorLagging
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"It is connected to the others and does not catch up: its disk, its CPU or its network is too slow. Its reads are outdated, and its votes arrive too late to count.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorLagging.md","summary":"alice of ledgers/demo is 900 blocks behind"}
- name: "CairnSearchBehind: the index does not progress"
  interval: 1m
  input_series:
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100+10x60'
  - series: 'cairn_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '100+10x60'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100+0x60'
  - series: 'cairn_search_height{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '100+0x60'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnSearchBehind
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"250 blocks that are older than that are missing in its search index: /api/v1/assets, /api/v1/metadata and filters do not find their content. Nothing else is affected.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSearchBehind.md","summary":"The search index of alice of ledgers/demo is more than 15 minutes behind"}
- name: "CairnPendingFull: by number"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '45000+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '45000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '50000+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000000+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1000000+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '67108864+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnPendingFull
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"More transactions arrive than are decided. When the mempool is full, clients get POOL_FULL (503) and must retry.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPendingFull.md","summary":"The mempool of alice of ledgers/demo is 90% full"}
- name: "CairnPendingFull: by size"
  interval: 1m
  input_series:
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x20'
  - series: 'cairn_pending_transactions{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '50000+0x20'
  - series: 'cairn_pending_transactions_max{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '50000+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60397977+0x20'
  - series: 'cairn_pending_bytes{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '60397977+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '67108864+0x20'
  - series: 'cairn_pending_bytes_max{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '67108864+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnPendingFull
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"More transactions arrive than are decided. When the mempool is full, clients get POOL_FULL (503) and must retry.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPendingFull.md","summary":"The mempool of alice of ledgers/demo is 90% full"}
- name: "CairnDuplicateValidator: a copy of its volume was started on another machine"
  interval: 1m
  input_series:
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x5 1+0x10'
  - series: 'cairn_duplicate_identity{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x5 1+0x10'
  alert_rule_test:
  - eval_time: 6m
    alertname: CairnDuplicateValidator
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"They have the same key, or one runs on a copy of the other's data. Both have stopped signing, so that they cannot sign two different things: the voting power of this validator is missing until one of them is stopped.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDuplicateValidator.md","summary":"Two processes run as alice of ledgers/demo"}
- name: "CairnClockOff: an hour ahead"
  interval: 1m
  input_series:
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '3600+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '3600+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob"}'
    values: '0+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnClockOff
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"That is the difference to the median of the clocks of its peers; a negative one means that this clock is behind. The times of the blocks that it proposes are wrong, and others may reject its proposals.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnClockOff.md","summary":"The clock of alice of ledgers/demo is off by 1h 0m 0s"}
- name: "CairnClockOff: a few seconds behind"
  interval: 1m
  input_series:
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '-2.5+0x20'
  - series: 'cairn_clock_offset_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '-2.5+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnClockOff
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"That is the difference to the median of the clocks of its peers; a negative one means that this clock is behind. The times of the blocks that it proposes are wrong, and others may reject its proposals.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnClockOff.md","summary":"The clock of alice of ledgers/demo is off by -2.5s"}
- name: "CairnLogRecovered: detected at a start"
  interval: 1m
  input_series:
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x10 1+0x10'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '_x10 1+0x10'
  alert_rule_test:
  - eval_time: 11m
    alertname: CairnLogRecovered
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Entries that it had acknowledged were gone or damaged. It has them again and nothing is lost, but its disk loses data that it confirmed, or older data was restored.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogRecovered.md","summary":"alice of ledgers/demo fetched its copy of the ordered log again"}
- name: "CairnLogRecovered: detected while it runs"
  interval: 1m
  input_series:
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x70 1+0x60'
  - series: 'cairn_log_recoveries_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x70 1+0x60'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnLogRecovered
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Entries that it had acknowledged were gone or damaged. It has them again and nothing is lost, but its disk loses data that it confirmed, or older data was restored.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogRecovered.md","summary":"alice of ledgers/demo fetched its copy of the ordered log again"}
- name: "CairnDiskSlow: one in ten takes a second"
  interval: 1m
  input_series:
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="0.01"}'
    values: '0+90x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",class="journal", le="0.01"}'
    values: '0+90x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="0.5"}'
    values: '0+90x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",class="journal", le="0.5"}'
    values: '0+90x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="1.0"}'
    values: '0+100x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",class="journal", le="1.0"}'
    values: '0+100x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal", le="+Inf"}'
    values: '0+100x40'
  - series: 'cairn_fsync_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",class="journal", le="+Inf"}'
    values: '0+100x40'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",class="journal"}'
    values: '0+100x40'
  - series: 'cairn_fsync_seconds_count{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",class="journal"}'
    values: '0+100x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnDiskSlow
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"One in a hundred writes takes 950ms or longer until it is durable. The validator signs and stores nothing before that: its votes and proposals are late, and while it leads the log, the log is.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDiskSlow.md","summary":"The disk of alice of ledgers/demo is slow"}
- name: "CairnDiskAlmostFull: five of a hundred gigabytes"
  interval: 1m
  input_series:
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '5e9+0x20'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '5e9+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '100e9+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '100e9+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnDiskAlmostFull
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"A validator with a full volume takes no transactions and serves reads. While others write it can end (exit code 14), and its voting power is missing until there is space. Volumes of the same size fill at the same time: then clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDiskAlmostFull.md","summary":"The volume of alice of ledgers/demo has 5% left"}
- name: "CairnDiskAlmostFull: a small volume on which the validator takes no transactions"
  interval: 1m
  input_series:
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60e6+0x20'
  - series: 'cairn_data_free_bytes{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '60e6+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '300e6+0x20'
  - series: 'cairn_data_size_bytes{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '300e6+0x20'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x20'
  - series: 'cairn_reads_only{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnDiskAlmostFull
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"A validator with a full volume takes no transactions and serves reads. While others write it can end (exit code 14), and its voting power is missing until there is space. Volumes of the same size fill at the same time: then clients cannot write.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDiskAlmostFull.md","summary":"The volume of alice of ledgers/demo has 20% left"}
- name: "CairnStoreRepaired: detected at a start"
  interval: 1m
  input_series:
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '_x10 3+0x10'
  - series: 'cairn_store_repaired_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '_x10 3+0x10'
  alert_rule_test:
  - eval_time: 11m
    alertname: CairnStoreRepaired
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"3 blocks and files within an hour were damaged on its volume, and were replaced. Nothing is lost, but a disk that damages data will do so again.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnStoreRepaired.md","summary":"alice of ledgers/demo replaced damaged data"}
- name: "CairnFdsRunningOut: almost all"
  interval: 1m
  input_series:
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x30'
  - series: 'process_open_fds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1000+0x30'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1024+0x30'
  - series: 'process_max_fds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1024+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnFdsRunningOut
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"At the limit, the validator can open neither connections nor files. A file that cannot be opened ends the process.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnFdsRunningOut.md","summary":"alice of ledgers/demo has 97.66% of its file descriptors open"}
- name: "CairnCertificateAlmostExpired: an hour is left"
  interval: 1m
  input_series:
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4200+0x60'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4200+0x60'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnCertificateAlmostExpired
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Clients that check certificates cannot connect to this validator after it expires, in 1h 0m 0s.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCertificateAlmostExpired.md","summary":"The API certificate of alice of ledgers/demo expires within hours, or has expired"}
- name: "CairnCertificateAlmostExpired: it has expired"
  interval: 1m
  input_series:
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '60+0x60'
  - series: 'cairn_tls_certificate_expiry_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '60+0x60'
  alert_rule_test:
  - eval_time: 11m
    alertname: CairnCertificateAlmostExpired
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Clients that check certificates cannot connect to this validator after it expires, in -10m 0s.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCertificateAlmostExpired.md","summary":"The API certificate of alice of ledgers/demo expires within hours, or has expired"}
- name: "CairnSignerFailing: it stays away"
  interval: 1m
  input_series:
  - series: 'cairn_signer_failing{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x30'
  - series: 'cairn_signer_failing{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnSignerFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"The validator still votes on blocks, but signs nothing with its member key. After 30 days its peers refuse new connections.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSignerFailing.md","summary":"The signer of alice of ledgers/demo fails"}
- name: "CairnStoreUnreachable: PD is unreachable"
  interval: 1m
  input_series:
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x4 0+0x20'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x4 0+0x20'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '4+0x25'
  - series: 'cairn_validators{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '4+0x25'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnStoreUnreachable
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"The validator can neither read nor write its state: reads get STORE_UNAVAILABLE, and its vote is missing. Validators that share this TiKV fail together, and then clients cannot write. It continues automatically when TiKV responds.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnStoreUnreachable.md","summary":"TiKV does not respond to alice of ledgers/demo"}
- name: "CairnStoreDamaged: the scrub found two"
  interval: 1m
  input_series:
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x60 2+0x60'
  - series: 'cairn_store_damaged_rows_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x60 2+0x60'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnStoreDamaged
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"2 rows within an hour. The validator never served them and restores them from certified blocks. But another program writes to the keys of the ledger, or TiKV lost data.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnStoreDamaged.md","summary":"alice of ledgers/demo found missing or damaged rows in TiKV"}
- name: "CairnTikvErrors: one in ten"
  interval: 1m
  input_series:
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="get", outcome="yes"}'
    values: '0+90x40'
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",kind="get", outcome="yes"}'
    values: '0+90x40'
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",kind="get", outcome="unreachable"}'
    values: '0+10x40'
  - series: 'cairn_tikv_call_seconds_count{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",kind="get", outcome="unreachable"}'
    values: '0+10x40'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x40'
  - series: 'cairn_store_reachable{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnTikvErrors
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"The validator retries them, which slows commits and reads. TiKV or the network to it has a problem.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnTikvErrors.md","summary":"10% of the calls to TiKV by alice of ledgers/demo fail"}
- name: "CairnPruningHeldBack: the backup has stopped"
  interval: 1m
  input_series:
  - series: 'cairn_pruning_held_blocks{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '40+0x200'
  - series: 'cairn_pruning_held_blocks{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '40+0x200'
  alert_rule_test:
  - eval_time: 180m
    alertname: CairnPruningHeldBack
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Its disk grows beyond what retention allows. Usually no verified backup has these blocks, or a sink is behind. Its status has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPruningHeldBack.md","summary":"alice of ledgers/demo cannot drop its old blocks"}
- name: "CairnHistoryAtRisk: the backup was deleted"
  interval: 1m
  input_series:
  - series: 'cairn_history_at_risk{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x5 1+0x60'
  - series: 'cairn_history_at_risk{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x5 1+0x60'
  alert_rule_test:
  - eval_time: 45m
    alertname: CairnHistoryAtRisk
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Neither a verified backup nor enough validators have its pruned blocks, or it cannot fetch blocks that the others have pruned. One more lost disk may lose that history for good.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnHistoryAtRisk.md","summary":"alice of ledgers/demo knows of no safe copy of blocks that it lacks"}
- name: "CairnErasurePending: its disk is full"
  interval: 1m
  input_series:
  - series: 'cairn_erasure_pending_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1000+0x30'
  - series: 'cairn_erasure_pending_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1000+0x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnErasurePending
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Its files may still hold data that a committed erasure covers, and it signs no confirmation. Its status has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnErasurePending.md","summary":"alice of ledgers/demo has not carried out an erasure"}
- name: "CairnFalseErasure: a peer withholds data"
  interval: 1m
  input_series:
  - series: 'cairn_erasure_false_marks_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+0x60 2+0x60'
  - series: 'cairn_erasure_false_marks_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+0x60 2+0x60'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnFalseErasure
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"A peer or a backup has left out data that no committed erasure covers. The node fetches the block from another peer.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnFalseErasure.md","summary":"alice of ledgers/demo got a block that was erased without authority"}
- name: "cairn:write_errors:ratio_rate5m is 0.05"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="503"}'
    values: '0+5x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",route="v2/transactions", status="503"}'
    values: '0+5x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v1/transactions", status="202"}'
    values: '0+5x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob",route="v1/transactions", status="202"}'
    values: '0+5x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="bob",job="ledgers/demo",instance="bob",route="v2/assets", status="500"}'
    values: '0+50x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="bob",job="ledgers/other",instance="bob",route="v2/assets", status="500"}'
    values: '0+50x20'
  promql_expr_test:
  - expr: 'round(cairn:write_errors:ratio_rate5m{namespace="ledgers",cairndb_io_cluster="demo"}, 0.001)'
    eval_time: 15m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo"}'
      value: 0.05
- name: "cairn:write_errors:ratio_rate5m is 0"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x20'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x20'
  promql_expr_test:
  - expr: 'round(cairn:write_errors:ratio_rate5m{namespace="ledgers",cairndb_io_cluster="demo"}, 0.001)'
    eval_time: 15m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo"}'
      value: 0
- name: "cairn:slow_commits:ratio_rate5m is 0.25"
  interval: 1m
  input_series:
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+75x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",le="1.0"}'
    values: '0+75x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+100x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+100x20'
  promql_expr_test:
  - expr: 'round(cairn:slow_commits:ratio_rate5m{namespace="ledgers",cairndb_io_cluster="demo"}, 0.001)'
    eval_time: 15m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo"}'
      value: 0.25
- name: "cairn:slow_commits:ratio_rate5m is 0"
  interval: 1m
  input_series:
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1"}'
    values: '0+100x20'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",le="1"}'
    values: '0+100x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+100x20'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+100x20'
  promql_expr_test:
  - expr: 'round(cairn:slow_commits:ratio_rate5m{namespace="ledgers",cairndb_io_cluster="demo"}, 0.001)'
    eval_time: 15m
    exp_samples:
    - labels: '{namespace="ledgers",cairndb_io_cluster="demo"}'
      value: 0
- name: "CairnWriteErrorsBurnFast: one in ten for an hour"
  interval: 1m
  input_series:
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x90'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",route="v2/transactions", status="202"}'
    values: '0+90x90'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",route="v2/transactions", status="503"}'
    values: '0+10x90'
  - series: 'cairn_http_requests_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",route="v2/transactions", status="503"}'
    values: '0+10x90'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnWriteErrorsBurnFast
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Requests with transactions are answered with a 5xx. At this rate, the allowance for 30 days (one in a thousand) is used up within days. A retry may succeed.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnWriteErrorsBurnFast.md","summary":"10% of the writes to ledgers/demo fail"}
- name: "CairnCommitLatencyBurnFast: nine of ten"
  interval: 1m
  input_series:
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",le="1.0"}'
    values: '0+1x90'
  - series: 'cairn_commit_latency_seconds_bucket{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",le="1.0"}'
    values: '0+1x90'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '0+10x90'
  - series: 'cairn_commit_latency_seconds_count{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '0+10x90'
  alert_rule_test:
  - eval_time: 75m
    alertname: CairnCommitLatencyBurnFast
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"Every client that writes is affected. At this rate, the allowance for 30 days (five of a hundred) is used up within days.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCommitLatencyBurnFast.md","summary":"90% of the commits of ledgers/demo take longer than a second"}
- name: "CairnObserverDown: it has crashed"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",cairndb_io_observer="true"}'
    values: '1 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",cairndb_io_observer="true"}'
    values: '1 0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnObserverDown
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"audit","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Prometheus cannot scrape it. Its readers and its sinks get nothing; the validators are not affected.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnObserverDown.md","summary":"The observer audit of ledgers/demo is down"}
- name: "CairnObserverBehind: it reaches no validator"
  interval: 1m
  input_series:
  - series: 'cairn_observer{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '1+0x30'
  - series: 'cairn_observer{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit"}'
    values: '1+0x30'
  - series: 'cairn_observer_staleness_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '0+60x30'
  - series: 'cairn_observer_staleness_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit"}'
    values: '0+60x30'
  alert_rule_test:
  - eval_time: 20m
    alertname: CairnObserverBehind
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"audit","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"It has not been current for 20m 0s, and does not catch up. It refuses reads, unless stale ones are allowed, and its sinks are behind too.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnObserverBehind.md","summary":"The observer audit of ledgers/demo is behind"}
- name: "CairnSourceLying: the first lie to an observer"
  interval: 1m
  input_series:
  - series: 'cairn_observer_source_lies_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",validator="bob"}'
    values: '_x5 1+0x9'
  - series: 'cairn_observer_source_lies_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",validator="bob"}'
    values: '_x5 1+0x9'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSourceLying
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","validator":"bob"}
      exp_annotations: {"description":"It used another source, and stored nothing of that block. The source is damaged, is on another branch, or lies.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSourceLying.md","summary":"An observer or a sink of ledgers/demo got an invalid block"}
- name: "CairnSourceLying: a lie to a sink"
  interval: 1m
  input_series:
  - series: 'cairn_sink_source_faults_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", fault="invalid"}'
    values: '0+0x60 2+0x20'
  - series: 'cairn_sink_source_faults_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",sink="postgres", fault="invalid"}'
    values: '0+0x60 2+0x20'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnSourceLying
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"It used another source, and stored nothing of that block. The source is damaged, is on another branch, or lies.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSourceLying.md","summary":"An observer or a sink of ledgers/demo got an invalid block"}
- name: "CairnReadDisagreement: two signatures for another result"
  interval: 1m
  input_series:
  - series: 'cairn_read_disagreements_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit"}'
    values: '0+0x60 2+0x20'
  - series: 'cairn_read_disagreements_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit"}'
    values: '0+0x60 2+0x20'
  alert_rule_test:
  - eval_time: 70m
    alertname: CairnReadDisagreement
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"audit","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"That signature was not used. One of the two has a damaged index or another version, or lies.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnReadDisagreement.md","summary":"audit of ledgers/demo and a validator disagree on a certified read"}
- name: "CairnSinkStopped: inside a node, after a restore"
  interval: 1m
  input_series:
  - series: 'cairn_sink_stopped{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '0 1+0x20'
  - series: 'cairn_sink_stopped{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",sink="postgres"}'
    values: '0 1+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSinkStopped
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"Its database, stream or receiver gets nothing until a person removes the cause. The ledger keeps all that it lacks.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkStopped.md","summary":"The sink postgres of ledgers/demo has stopped"}
- name: "CairnSinkStopped: its own process has ended"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_sink="postgres"}'
    values: '1 0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="",job="ledgers/other",instance="",cairndb_io_sink="postgres"}'
    values: '1 0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSinkStopped
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"Its database, stream or receiver gets nothing until a person removes the cause. The ledger keeps all that it lacks.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkStopped.md","summary":"The sink postgres of ledgers/demo has stopped"}
- name: "CairnSinkBehind: it gains no block"
  interval: 1m
  input_series:
  - series: 'cairn_sink_behind_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '0+60x40'
  - series: 'cairn_sink_behind_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",sink="postgres"}'
    values: '0+60x40'
  alert_rule_test:
  - eval_time: 30m
    alertname: CairnSinkBehind
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"It lacks a block that is 30m 0s old, and does not catch up. Readers of its target see an earlier state.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkBehind.md","summary":"The sink postgres of ledgers/demo is behind"}
- name: "CairnSinkFailing: the database is down"
  interval: 1m
  input_series:
  - series: 'cairn_sink_failing{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres"}'
    values: '0 1+0x20'
  - series: 'cairn_sink_failing{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",sink="postgres"}'
    values: '0 1+0x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnSinkFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"It cannot read the ledger or write to its target. It retries, and continues without a gap when the cause is gone.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkFailing.md","summary":"The sink postgres of ledgers/demo keeps failing"}
- name: "CairnSinkDeadLetters: two wait"
  interval: 1m
  input_series:
  - series: 'cairn_sink_dead_letters{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="webhook.shop"}'
    values: '0 2+0x20'
  - series: 'cairn_sink_dead_letters{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",sink="webhook.shop"}'
    values: '0 2+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnSinkDeadLetters
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"webhook.shop"}
      exp_annotations: {"description":"The receiver of a webhook has rejected 2 events. It lacks them until a person sends them again.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkDeadLetters.md","summary":"The sink webhook.shop of ledgers/demo has dead letters"}
- name: "CairnOutboxWaiting: the ledger has no quorum"
  interval: 1m
  input_series:
  - series: 'cairn_sink_pending_oldest_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", kind="outbox"}'
    values: '0+60x20'
  - series: 'cairn_sink_pending_oldest_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",sink="postgres", kind="outbox"}'
    values: '0+60x20'
  alert_rule_test:
  - eval_time: 15m
    alertname: CairnOutboxWaiting
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"warning","sink":"postgres"}
      exp_annotations: {"description":"It has waited for 15m 0s. The application shows its work as pending meanwhile.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOutboxWaiting.md","summary":"A row of the outbox of ledgers/demo is not settled"}
- name: "CairnPreparedTransactionWaiting: the ledger has no quorum"
  interval: 1m
  input_series:
  - series: 'cairn_sink_pending_oldest_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="audit",job="ledgers/demo",instance="audit",sink="postgres", kind="prepared"}'
    values: '0+60x20'
  - series: 'cairn_sink_pending_oldest_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="audit",job="ledgers/other",instance="audit",sink="postgres", kind="prepared"}'
    values: '0+60x20'
  alert_rule_test:
  - eval_time: 5m
    alertname: CairnPreparedTransactionWaiting
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical","sink":"postgres"}
      exp_annotations: {"description":"It has waited for 5m 0s. It keeps its locks in PostgreSQL, and holds up VACUUM in its database.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPreparedTransactionWaiting.md","summary":"A prepared transaction waits for the ledger ledgers/demo"}
- name: "CairnGatewayFailing: both replicas have a wrong secret"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="",job="ledgers/other",instance="",cairndb_io_gateway="one"}'
    values: '0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="two"}'
    values: '0+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="",job="ledgers/other",instance="",cairndb_io_gateway="two"}'
    values: '0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnGatewayFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"No replica runs and reaches the ledger, or more than 5 % of the writes fail. A write that is repeated with its Idempotency-Key is made once.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnGatewayFailing.md","summary":"Applications cannot write through the gateway of ledgers/demo"}
- name: "CairnGatewayFailing: the validators refuse its API key"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="",job="ledgers/other",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_ledger_up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1 0+0x20'
  - series: 'cairn_gateway_ledger_up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="",job="ledgers/other",instance="",cairndb_io_gateway="one"}'
    values: '1 0+0x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnGatewayFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"No replica runs and reaches the ledger, or more than 5 % of the writes fail. A write that is repeated with its Idempotency-Key is made once.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnGatewayFailing.md","summary":"Applications cannot write through the gateway of ledgers/demo"}
- name: "CairnGatewayFailing: every tenth write has no outcome"
  interval: 1m
  input_series:
  - series: 'up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="",job="ledgers/other",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_ledger_up{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_ledger_up{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="",job="ledgers/other",instance="",cairndb_io_gateway="one"}'
    values: '1+0x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one", outcome="committed"}'
    values: '0+90x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="",job="ledgers/other",instance="",cairndb_io_gateway="one", outcome="committed"}'
    values: '0+90x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="",job="ledgers/demo",instance="",cairndb_io_gateway="one", outcome="unknown"}'
    values: '0+10x20'
  - series: 'cairn_gateway_writes_total{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="",job="ledgers/other",instance="",cairndb_io_gateway="one", outcome="unknown"}'
    values: '0+10x20'
  alert_rule_test:
  - eval_time: 10m
    alertname: CairnGatewayFailing
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"No replica runs and reaches the ledger, or more than 5 % of the writes fail. A write that is repeated with its Idempotency-Key is made once.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnGatewayFailing.md","summary":"Applications cannot write through the gateway of ledgers/demo"}
- name: "CairnLinkFrozen: the other ledger was restored"
  interval: 1m
  input_series:
  - series: 'cairn_link_frozen{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '0+0x5 1+0x40'
  - series: 'cairn_link_frozen{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",link="partners"}'
    values: '0+0x5 1+0x40'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnLinkFrozen
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","link":"partners","namespace":"ledgers","severity":"critical"}
      exp_annotations: {"description":"The other ledger had a recovery or a fork. No shares move over the link until the members have compared both ledgers and reopened it.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLinkFrozen.md","summary":"The link partners of ledgers/demo is frozen"}
- name: "CairnMovesStuck: the other ledger is down"
  interval: 1m
  input_series:
  - series: 'cairn_link_oldest_move_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '900+0x45'
  - series: 'cairn_link_oldest_move_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",link="partners"}'
    values: '900+0x45'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnMovesStuck
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","link":"partners","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Their shares stay locked until the other ledger proves an arrival or an expiry. Usually it has no quorum, or one ledger cannot reach the other.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnMovesStuck.md","summary":"The link partners of ledgers/demo has moves that do not end"}
- name: "CairnLinkUnchecked: an API key was revoked"
  interval: 1m
  input_series:
  - series: 'cairn_link_unchecked_seconds{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '900+0x45'
  - series: 'cairn_link_unchecked_seconds{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",link="partners"}'
    values: '900+0x45'
  - series: 'cairn_link_open{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice",link="partners"}'
    values: '1+0x45'
  - series: 'cairn_link_open{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice",link="partners"}'
    values: '1+0x45'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnLinkUnchecked
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","link":"partners","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"No validator has seen the other ledger for ten minutes. Nothing arrives from it, and the link may trust validators that have left.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLinkUnchecked.md","summary":"The link partners of ledgers/demo does not follow the other ledger"}
- name: "CairnLinkNotElected: the chain id is wrong"
  interval: 1m
  input_series:
  - series: 'cairn_links_file_problem{namespace="ledgers",cairndb_io_cluster="demo",cairndb_io_validator="alice",job="ledgers/demo",instance="alice"}'
    values: '1+0x45'
  - series: 'cairn_links_file_problem{namespace="ledgers",cairndb_io_cluster="other",cairndb_io_validator="alice",job="ledgers/other",instance="alice"}'
    values: '1+0x45'
  alert_rule_test:
  - eval_time: 40m
    alertname: CairnLinkNotElected
    exp_alerts:
    - exp_labels: {"cairndb_io_cluster":"demo","cairndb_io_validator":"alice","namespace":"ledgers","severity":"warning"}
      exp_annotations: {"description":"Its file of links is invalid, or a link of it cannot be elected. Its status has the reason.","runbook_url":"https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLinkNotElected.md","summary":"alice of ledgers/demo lacks a link that it is configured with"}
