<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="42" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-no-quorum-policy" name="no-quorum-policy" value="freeze"/>
      </cluster_property_set>
    </crm_config>
    <nodes/>
    <resources>
      <group id="g">
        <primitive id="b" class="ocf" type="Dummy" provider="heartbeat">
          <instance_attributes id="b-instance_attributes">
            <nvpair id="b-instance_attributes-fake" name="fake" value="two words; $HOME &lt;b&gt;"/>
          </instance_attributes>
          <meta_attributes id="b-meta_attributes">
            <nvpair id="b-meta_attributes-migration-threshold" name="migration-threshold" value="2"/>
            <nvpair id="b-meta_attributes-is-managed" name="is-managed" value="false"/>
          </meta_attributes>
          <operations>
            <op name="monitor" interval="5s" id="b-monitor-interval-5s">
              <instance_attributes id="b-monitor-interval-5s-instance_attributes">
                <nvpair id="b-monitor-interval-5s-instance_attributes-OCF_CHECK_LEVEL" name="OCF_CHECK_LEVEL" value="10"/>
              </instance_attributes>
            </op>
            <op name="start" timeout="1min" interval="0s" id="b-start-interval-0s"/>
            <op name="stop" timeout="2min" interval="0s" id="b-stop-interval-0s"/>
          </operations>
        </primitive>
        <primitive id="a" class="ocf" type="IPaddr2" provider="heartbeat">
          <meta_attributes id="a-meta_attributes"/>
          <instance_attributes id="a-instance_attributes">
            <nvpair id="a-instance_attributes-cidr_netmask" name="cidr_netmask" value="24"/>
            <nvpair id="a-instance_attributes-ip" name="ip" value="192.0.2.10"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" id="a-monitor-interval-10s"/>
          </operations>
          <utilization id="a-utilization">
            <nvpair id="a-utilization-cpu" name="cpu" value="2"/>
          </utilization>
        </primitive>
        <meta_attributes id="g-meta_attributes">
          <nvpair id="g-meta_attributes-resource-stickiness" name="resource-stickiness" value="5"/>
        </meta_attributes>
      </group>
      <primitive id="c" class="ocf" type="Dummy" provider="heartbeat">
        <meta_attributes id="c-meta_attributes">
          <nvpair id="c-meta_attributes-target-role" name="target-role" value="Stopped"/>
        </meta_attributes>
        <instance_attributes id="c-instance_attributes">
          <nvpair id="c-instance_attributes-fake" name="fake" value="192.0.2 &quot;x&quot;"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="7" id="c-monitor-interval-7"/>
        </operations>
      </primitive>
      <primitive id="d" class="ocf" type="Dummy" provider="heartbeat">
        <instance_attributes id="d-instance_attributes">
          <nvpair id="d-instance_attributes-state" name="state" value="/run/d"/>
        </instance_attributes>
        <operations>
          <op id="d-monitor-interval-8" name="monitor" interval="8"/>
          <op id="d-start-interval-0s" name="start" interval="0s" timeout="50s"/>
        </operations>
        <meta_attributes id="d-meta_attributes">
          <nvpair id="d-meta_attributes-priority" name="priority" value="3"/>
        </meta_attributes>
      </primitive>
      <clone id="e-clone">
        <primitive id="e" class="ocf" type="Stateful" provider="pacemaker">
          <operations>
            <op name="monitor" interval="9" role="Promoted" id="e-monitor-interval-9"/>
          </operations>
        </primitive>
        <meta_attributes id="e-clone-meta_attributes">
          <nvpair id="e-clone-meta_attributes-notify" name="notify" value="true"/>
          <nvpair id="e-clone-meta_attributes-promotable" name="promotable" value="true"/>
          <nvpair id="e-clone-meta_attributes-target-role" name="target-role" value="Stopped"/>
        </meta_attributes>
      </clone>
      <clone id="pings">
        <primitive id="p" class="ocf" type="ping" provider="pacemaker">
          <meta_attributes id="p-meta_attributes"/>
          <instance_attributes id="p-instance_attributes">
            <nvpair id="p-instance_attributes-host_list" name="host_list" value="192.0.2.1"/>
          </instance_attributes>
          <operations>
            <op name="monitor" timeout="70" interval="60s" id="p-monitor-interval-60s"/>
          </operations>
        </primitive>
        <meta_attributes id="pings-meta_attributes">
          <nvpair id="pings-meta_attributes-clone-max" name="clone-max" value="2"/>
        </meta_attributes>
      </clone>
      <primitive id="f1" class="stonith" type="fence_dummy">
        <instance_attributes id="f1-instance_attributes">
          <nvpair id="f1-instance_attributes-pcmk_host_map" name="pcmk_host_map" value="NODE1:1;NODE2:2"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="f1-monitor-interval-60s"/>
        </operations>
      </primitive>
      <primitive id="f2" class="stonith" type="fence_dummy">
        <operations>
          <op name="monitor" interval="1h" id="f2-monitor-interval-1h"/>
        </operations>
      </primitive>
    </resources>
    <constraints>
      <rsc_location id="location-g-NODE1-50" rsc="g" node="NODE1" score="50"/>
      <rsc_location id="location-g-NODE2--20" rsc="g" node="NODE2" score="-20"/>
      <rsc_location id="l1" rsc-pattern="^d" node="NODE1" score="-INFINITY" resource-discovery="never"/>
      <rsc_location id="location-c" rsc="c">
        <rule id="location-c-rule" boolean-op="or" score="-INFINITY">
          <expression id="location-c-rule-expr" operation="lt" attribute="pingd" type="integer" value="1"/>
          <expression id="location-c-rule-expr-1" operation="not_defined" attribute="pingd"/>
        </rule>
      </rsc_location>
      <rsc_location id="l2" rsc="e-clone">
        <rule id="l2-rule" boolean-op="and" role="Promoted" score="INFINITY">
          <rule id="l2-rule-rule" boolean-op="or" score="0">
            <expression id="l2-rule-rule-expr" operation="eq" attribute="#uname" value="NODE1"/>
            <expression id="l2-rule-rule-expr-1" operation="defined" attribute="x"/>
          </rule>
          <rule id="l2-rule-rule-1" boolean-op="or" score="0">
            <expression id="l2-rule-rule-1-expr" operation="gt" attribute="y" value="1"/>
            <expression id="l2-rule-rule-1-expr-1" operation="ne" attribute="z" value="2"/>
          </rule>
        </rule>
        <rule id="l2-rule-1" boolean-op="and" score-attribute="pingd">
          <date_expression id="l2-rule-1-expr" operation="date_spec">
            <date_spec id="l2-rule-1-expr-datespec" hours="9-16"/>
          </date_expression>
          <date_expression id="l2-rule-1-expr-1" operation="in_range" start="2020-01-01">
            <duration id="l2-rule-1-expr-1-duration" years="20"/>
          </date_expression>
        </rule>
      </rsc_location>
      <rsc_colocation rsc="g" with-rsc="e-clone" score="INFINITY" rsc-role="Started" with-rsc-role="Promoted" id="colocation-g-e-clone-INFINITY"/>
      <rsc_colocation rsc="c" with-rsc="d" score="-5000" id="apart"/>
      <rsc_colocation score="100" id="colocation_set_ccddgg">
        <resource_set sequential="false" id="colocation_set_ccddgg_set">
          <resource_ref id="c"/>
          <resource_ref id="d"/>
        </resource_set>
        <resource_set id="colocation_set_ccddgg_set-1">
          <resource_ref id="g"/>
        </resource_set>
      </rsc_colocation>
      <rsc_order first="e-clone" then="g" kind="Optional" first-action="promote" then-action="start" symmetrical="false" id="order-e-clone-g-Optional"/>
      <rsc_order first="c" then="d" first-action="start" then-action="start" id="order-c-d-mandatory"/>
      <rsc_order kind="Mandatory" id="order_set_ccddgg">
        <resource_set require-all="false" sequential="false" id="order_set_ccddgg_set">
          <resource_ref id="c"/>
          <resource_ref id="d"/>
        </resource_set>
        <resource_set action="start" id="order_set_ccddgg_set-1">
          <resource_ref id="g"/>
        </resource_set>
      </rsc_order>
    </constraints>
    <fencing-topology>
      <fencing-level index="1" devices="f1,f2" target="NODE1" id="fl-NODE1-1"/>
      <fencing-level index="2" devices="f2" target-pattern="NODE.*" id="fl-NODE.-2"/>
      <fencing-level index="3" devices="f1" target-attribute="site" target-value="a" id="fl-site-3"/>
    </fencing-topology>
    <tags>
      <tag id="both">
        <obj_ref id="c"/>
        <obj_ref id="d"/>
      </tag>
    </tags>
    <rsc_defaults>
      <meta_attributes id="rsc_defaults-meta_attributes">
        <nvpair id="rsc_defaults-meta_attributes-resource-stickiness" name="resource-stickiness" value="100"/>
      </meta_attributes>
    </rsc_defaults>
    <op_defaults>
      <meta_attributes id="op_defaults-meta_attributes">
        <nvpair id="op_defaults-meta_attributes-timeout" name="timeout" value="240s"/>
      </meta_attributes>
    </op_defaults>
  </configuration>
  <status/>
</cib>
