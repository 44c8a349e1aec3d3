"""The base class of the modules, which runs the ``cluster`` command and reads its JSON output."""

import json
import os
import subprocess
import time

from ansible.module_utils.basic import AnsibleModule

NODE_FILE = "/etc/clussvc/node.toml"
POLL_S = 0.5
RUNNING = ("Up", "Paused")
CHANGE_OPTIONS = {"force": {"type": "bool", "default": False}, "reason": {"type": "str", "default": "Ansible"}}


class CommandError(Exception):
    """A failure that ends the task. ``code`` is the cluster's error code, if there is one."""

    def __init__(self, message, code="failed"):
        super().__init__(message)
        self.code = code


def is_node():
    """Return whether this machine has been made a node of a cluster."""
    return os.path.exists(NODE_FILE)


def risks(preview):
    """Return the risks that the service has found in a dry run."""
    return [each["text"] for each in preview["impact"]["warnings"] if each["risky"]]


class ClusterModule(AnsibleModule):
    """A module that administers the cluster of the machine on which it runs."""

    def __init__(self, argument_spec, **options):
        self.result = {"changed": False}
        super().__init__(argument_spec, supports_check_mode=True, **options)

    def execute(self, function):
        """Call the function with this module, and exit with ``result``, which also reports partial changes."""
        try:
            function(self)
        except CommandError as error:
            self.fail_json(msg=str(error), code=error.code, **self.result)
        self.exit_json(**self.result)

    def program(self, name, *arguments, stdin=""):
        """Run a program, and return its exit code, output and error output."""
        # The PATH that sudo sets may lack /usr/local/bin, where an installation with pip links the commands.
        path = self.get_bin_path(name) or self.get_bin_path(name, opt_dirs=["/usr/local/bin"])
        if not path:
            raise CommandError(f"The command '{name}' was not found; install it on this machine.", "not-installed")
        # Ansible's run_command fails with a broken pipe if the program exits without reading its input.
        pipe = subprocess.PIPE
        process = subprocess.Popen([path, *arguments], stdin=pipe, stdout=pipe, stderr=pipe)
        # Ansible's lookups keep bytes that are not UTF-8 as surrogates. The command gets those bytes, and judges them.
        output, errors = process.communicate(stdin.encode(errors="surrogateescape"))
        return process.returncode, output.decode(errors="replace"), errors.decode(errors="replace")

    def checked(self, name, *arguments, stdin=""):
        """Run a program that must succeed, and return its output."""
        status, output, errors = self.program(name, *arguments, stdin=stdin)
        if status:
            raise CommandError(f"'{name} {arguments[0]}' failed: {(errors or output).strip()}")
        return output

    def cluster(self, *arguments, stdin=""):
        """Run ``cluster`` and return its JSON output."""
        status, output, errors = self.program("cluster", "--output", "json", *arguments, stdin=stdin)
        try:
            data = json.loads(output or "null")
        except ValueError:
            raise CommandError(f"'cluster {arguments[0]}' printed no JSON: {errors.strip()}") from None
        if not status:
            return data
        if isinstance(data, dict) and "error" in data:
            raise CommandError(data["error"]["message"].replace("add --force", "set force"), data["error"]["code"])
        raise CommandError(errors.strip() or f"'cluster {arguments[0]}' failed with exit code {status}.")

    def preview(self, kind, verb, *names, stdin=""):
        """Return the dry run of a Linux-style command."""
        return self.cluster(kind, verb, "--dry-run", "--", *names, stdin=stdin)

    def change(self, kind, verb, *names, options=(), stdin=""):
        """Run a Linux-style command with the task's ``reason`` and ``force``."""
        options = [*options, "--reason", self.params["reason"], *["--force"] * self.params["force"]]
        data = self.cluster(kind, verb, *options, "--", *names, stdin=stdin)
        self.result["changed"] = True
        return data

    def require_force(self, reasons):
        """Refuse a risky change unless the task sets ``force``. Check mode refuses it too."""
        if reasons and not self.params["force"]:
            raise CommandError(" ".join([*reasons, "Set force to do it anyway."]), "needs-force")

    def wait_until(self, find_obstacle, what):
        """Poll until the function returns no obstacle, for at most the task's ``timeout``."""
        deadline_s = time.monotonic() + self.params["timeout"]
        while True:
            try:
                obstacle = find_obstacle()
            except CommandError as error:
                if error.code in ("not-installed", "access-denied"):
                    raise
                obstacle = str(error)
            if not obstacle:
                return
            if time.monotonic() >= deadline_s:
                raise CommandError(f"{what} within {self.params['timeout']} s: {obstacle}", "timeout")
            time.sleep(POLL_S)

    def wait_for_membership(self):
        """Wait until this node is a member with quorum. Until then, its answers may be stale."""

        def find_obstacle():
            status = self.cluster("/status")
            if status["phase"] == "member" and status["holds_quorum"]:
                return ""
            return f"it is in the phase '{status['phase']}' and has no quorum. Run 'cluster status' on it."

        self.wait_until(find_obstacle, "The node did not become a member")

    def assume_change(self, why):
        """Report a change in check mode for something that an earlier task of a real run may create."""
        self.warn(f"{why}, so check mode cannot preview this task.")
        self.result["changed"] = True
