"""Print Spooler with the real CUPS."""

import sys
from dataclasses import replace

from tests.adapters.resources.types.conftest import FIRST, SECOND, needs, refusal
from tests.waiting import wait_until

pytestmark = needs(cupsd="cups", lp="cups-client", busybox="busybox-static")
ASK_PRINTER = """{
OPERATION Get-Printer-Attributes
GROUP operation
ATTR charset attributes-charset utf-8
ATTR language attributes-natural-language en
ATTR uri printer-uri $uri
STATUS successful-ok
}"""


def test_queue_driver_and_job_survive_a_kill(site):
    spooler = site.online(site.resource("Print Spooler"))
    local, paper = ("-h", site.disk / "spool/cups.sock"), site.disk / "paper"
    site.run("lpadmin", *local, "-p", "hall", "-v", "socket://127.0.0.1:9100", "-m", "drv:///sample.drv/generic.ppd")
    site.run("cupsaccept", *local, "hall")
    site.run("lp", "-h", FIRST, "-d", "hall", "-o", "raw", input="the only page")
    site.kill(spooler)

    printer = f"busybox nc -ll -p 9100 -e sh -c 'cat >>{paper}'"
    site.online(site.resource("Generic Application", CommandLine=printer))
    site.online(spooler)
    assert "Generic PostScript" in site.run("lpoptions", *local, "-p", "hall")
    site.run("cupsenable", *local, "hall")
    wait_until(lambda: paper.exists() and paper.read_text(), "it is printed")
    site.offline(spooler)
    assert paper.read_text() == "the only page"


@needs(ipptool="cups-ipp-utils")
def test_clients_can_use_tls_and_a_printer_that_is_off_does_not_delay_a_move(site):
    spooler = site.online(site.resource("Print Spooler", JobCompletionTimeout=20))
    local = ("-h", site.disk / "spool/cups.sock")
    site.run("lpadmin", *local, "-p", "hall", "-E", "-v", "socket://127.0.0.1:9101")
    (site.disk / "ask").write_text(ASK_PRINTER)
    assert "PASS" in site.run("ipptool", "-t", f"ipps://{FIRST}/printers/hall", site.disk / "ask")

    site.run("lp", "-h", FIRST, "-d", "hall", "-o", "raw", input="a page")
    wait_until(lambda: "now printing" in site.run("lpstat", *local, "-p"), "the job has begun")
    seen = len(site.driver.reports)
    site.offline(spooler)
    assert not [each for each in site.driver.reports[seen:] if "prepare_offline" in getattr(each, "text", "")]

    # Once the printer is on and takes the job, a move waits for it.
    paper = site.disk / "paper"
    code = f"import socket, signal; c = socket.create_server(('', 9101)).accept(); open('{paper}', 'w'); signal.pause()"
    site.online(site.resource("Generic Application", CommandLine=f'{sys.executable} -c "{code}"'))
    site.online(replace(spooler, private={"JobCompletionTimeout": 1}))
    wait_until(paper.exists, "the printer has the job")
    site.offline(spooler)
    assert [each for each in site.driver.reports[seen:] if "prepare_offline" in getattr(each, "text", "")]


def test_two_spoolers_share_a_node_and_refuse_remote_administration(site):
    site.online(site.resource("Print Spooler"))
    site.online(site.resource("Print Spooler", at=SECOND, DefaultSpoolDirectory="other"))
    assert "port 631 is taken" in site.fails(site.resource("Print Spooler", DefaultSpoolDirectory="third"))
    assert "Forbidden" in site.run("lpadmin", "-h", FIRST, "-p", "mine", "-v", "socket://127.0.0.1", check=False)


def test_invalid_properties_are_refused(site):
    assert "192.0.2.0/24" in refusal("Print Spooler", Clients=("everybody",))
    assert "line breaks" in refusal("Print Spooler", DefaultSpoolDirectory="a\nUser root")
    assert "cannot be created" in site.fails(site.resource("Print Spooler", DefaultSpoolDirectory="no/where"))
