<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="2" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair name="stonith-enabled" value="true" id="cib-bootstrap-options-stonith-enabled"/>
        <nvpair name="no-quorum-policy" value="stop" id="cib-bootstrap-options-no-quorum-policy"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="NODE1">
        <instance_attributes id="NODE1-instance_attributes">
          <nvpair name="site" value="a" id="NODE1-instance_attributes-site"/>
          <nvpair name="standby" value="off" id="NODE1-instance_attributes-standby"/>
        </instance_attributes>
        <utilization id="NODE1-utilization">
          <nvpair name="cpu" value="8" id="NODE1-utilization-cpu"/>
        </utilization>
      </node>
      <node id="2" uname="NODE2"/>
    </nodes>
    <resources>
      <template id="t" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="10s" id="t-monitor-10s"/>
        </operations>
      </template>
      <primitive id="c" class="systemd" type="postgresql@15-main" description="The database">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="c-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="d" class="ocf" provider="heartbeat" type="Dummy">
        <instance_attributes score="2" id="d-instance_attributes">
          <rule score="INFINITY" id="d-instance_attributes-rule">
            <expression operation="eq" attribute="#uname" value="NODE1" id="d-instance_attributes-rule-expression"/>
          </rule>
          <nvpair name="fake" value="one" id="d-instance_attributes-fake"/>
        </instance_attributes>
        <instance_attributes score="1" id="d-instance_attributes-0">
          <nvpair name="fake" value="say &quot;hi&quot;" id="d-instance_attributes-0-fake"/>
        </instance_attributes>
      </primitive>
      <primitive id="f1" class="stonith" type="fence_dummy">
        <instance_attributes id="f1-instance_attributes">
          <nvpair name="pcmk_host_map" value="NODE1:1;NODE2:2" id="f1-instance_attributes-pcmk_host_map"/>
        </instance_attributes>
      </primitive>
      <primitive id="f2" class="stonith" type="fence_dummy"/>
      <group id="g">
        <!--# Members may come after their group.-->
        <meta_attributes id="g-meta_attributes">
          <nvpair name="target-role" value="Stopped" id="g-meta_attributes-target-role"/>
        </meta_attributes>
        <primitive id="a" template="t">
          <instance_attributes id="a-instance_attributes">
            <nvpair name="fake" value="two words; $HOME &amp; &lt;b&gt; &apos;x&apos; #1" id="a-instance_attributes-fake"/>
          </instance_attributes>
        </primitive>
        <primitive id="b" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="b-instance_attributes">
            <nvpair name="ip" value="192.0.2.10" id="b-instance_attributes-ip"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="b-monitor-10s">
              <instance_attributes id="b-monitor-10s-instance_attributes">
                <nvpair name="OCF_CHECK_LEVEL" value="10" id="b-monitor-10s-instance_attributes-OCF_CHECK_LEVEL"/>
              </instance_attributes>
            </op>
            <op name="start" interval="0" timeout="1min" on-fail="block" id="b-start-0"/>
          </operations>
          <meta_attributes id="b-meta_attributes">
            <nvpair name="migration-threshold" value="2" id="b-meta_attributes-migration-threshold"/>
          </meta_attributes>
          <utilization id="b-utilization">
            <nvpair name="cpu" value="2" id="b-utilization-cpu"/>
          </utilization>
        </primitive>
      </group>
      <clone id="e-clone">
        <meta_attributes id="e-clone-meta_attributes">
          <nvpair name="promotable" value="true" id="e-clone-meta_attributes-promotable"/>
          <nvpair name="notify" value="true" id="e-clone-meta_attributes-notify"/>
        </meta_attributes>
        <primitive id="e" class="ocf" provider="pacemaker" type="Stateful">
          <operations>
            <op name="monitor" interval="9" role="Promoted" id="e-monitor-9"/>
          </operations>
        </primitive>
      </clone>
      <clone id="p-clone">
        <primitive id="p" class="ocf" provider="pacemaker" type="ping">
          <instance_attributes id="p-instance_attributes">
            <nvpair name="host_list" value="192.0.2.1 192.0.2.2" id="p-instance_attributes-host_list"/>
          </instance_attributes>
        </primitive>
      </clone>
    </resources>
    <constraints>
      <rsc_location id="l1" rsc="g" role="Started" score="INFINITY" node="NODE1"/>
      <rsc_location id="l2" rsc-pattern="^d" resource-discovery="never" score="-INFINITY" node="NODE2"/>
      <rsc_location id="l3" score="50" node="NODE1">
        <resource_set id="l3-0">
          <resource_ref id="c"/>
          <resource_ref id="d"/>
        </resource_set>
      </rsc_location>
      <rsc_location id="l4" rsc="e-clone">
        <rule role="Promoted" score="-INFINITY" boolean-op="or" id="l4-rule">
          <expression operation="not_defined" attribute="pingd" id="l4-rule-expression"/>
          <expression operation="lte" attribute="pingd" type="number" value="0" id="l4-rule-expression-0"/>
        </rule>
        <rule score-attribute="pingd" id="l4-rule-0">
          <expression operation="defined" attribute="pingd" id="l4-rule-0-expression"/>
        </rule>
      </rsc_location>
      <rsc_location id="l5" rsc="c">
        <rule score="10" id="l5-rule">
          <date_expression operation="date_spec" id="l5-rule-expression">
            <date_spec hours="9-16" id="l5-rule-expression-date_spec"/>
          </date_expression>
          <date_expression operation="lt" end="2030-01-01" id="l5-rule-expression-0"/>
          <date_expression operation="in_range" start="2020-01-01" id="l5-rule-expression-1">
            <duration years="20" id="l5-rule-expression-1-duration"/>
          </date_expression>
        </rule>
      </rsc_location>
      <rsc_colocation id="c1" score="INFINITY" rsc="g" with-rsc="e-clone" with-rsc-role="Promoted"/>
      <rsc_colocation id="c2" score="-100" node-attribute="site" rsc="c" with-rsc="d"/>
      <rsc_colocation id="c3" score="INFINITY">
        <resource_set id="c3-0">
          <resource_ref id="c"/>
          <resource_ref id="d"/>
          <resource_ref id="g"/>
        </resource_set>
        <resource_set role="Promoted" id="c3-1">
          <resource_ref id="e-clone"/>
        </resource_set>
      </rsc_colocation>
      <rsc_colocation id="c4" score="INFINITY">
        <resource_set sequential="false" id="c4-0">
          <resource_ref id="c"/>
          <resource_ref id="d"/>
        </resource_set>
        <resource_set id="c4-1">
          <resource_ref id="g"/>
        </resource_set>
      </rsc_colocation>
      <rsc_order id="o1" kind="Optional" symmetrical="false" first="e-clone" first-action="promote" then="g" then-action="start"/>
      <rsc_order id="o2" kind="Mandatory">
        <resource_set require-all="false" sequential="false" id="o2-0">
          <resource_ref id="c"/>
          <resource_ref id="d"/>
        </resource_set>
        <resource_set id="o2-1">
          <resource_ref id="g"/>
          <resource_ref id="p-clone"/>
        </resource_set>
      </rsc_order>
      <rsc_order id="o3" first="c" then="d"/>
    </constraints>
    <tags>
      <tag id="both">
        <obj_ref id="c"/>
        <obj_ref id="d"/>
      </tag>
    </tags>
    <fencing-topology>
      <fencing-level target="NODE1" index="1" devices="f1,f2" id="fencing"/>
      <fencing-level target="NODE1" index="2" devices="f2" id="fencing-0"/>
      <fencing-level index="1" devices="f1" target-attribute="site" target-value="a" id="fencing-1"/>
      <fencing-level index="1" devices="f2" target-pattern="NODE.*" id="fencing-2"/>
    </fencing-topology>
    <rsc_defaults>
      <meta_attributes id="rsc-options">
        <nvpair name="resource-stickiness" value="100" id="rsc-options-resource-stickiness"/>
      </meta_attributes>
    </rsc_defaults>
    <op_defaults>
      <meta_attributes id="op-options">
        <nvpair name="timeout" value="60s" id="op-options-timeout"/>
      </meta_attributes>
    </op_defaults>
  </configuration>
  <status/>
</cib>
