"""The demo and the sample ledger, on a machine whose user already has a ledger."""

import os
import signal
import socket
import subprocess
import tempfile
import time
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CAIRN = os.environ["DEBUG_CAIRN"]
SETTINGS = os.environ | {"CAIRN_SHARDS": "/absent", "CAIRN_PROFILE": "/absent"}
# A stand-in for `cairn`: in the first federation, a validator loses its port, and the rest keep running.
LOSES_A_PORT_ONCE = f"""#!/bin/sh
mkdir "$0.started" 2>/dev/null || exec "{Path(CAIRN).resolve()}" "$@"
echo "validator-1 ended with exit status: 13"
trap 'touch "$0.stopped"; exit' TERM
for tenth in $(seq 600); do sleep 0.1; done
"""


def demo(program=CAIRN, **variables):
    command = [ROOT / "e2e/demo.sh", program]
    return subprocess.run(
        command, env=SETTINGS | variables, capture_output=True, text=True, check=False
    )


class Demo(unittest.TestCase):
    def setUp(self):
        self.enterContext(socket.create_server(("127.0.0.1", 9984)))

    def test_the_demo_takes_other_ports_and_ends_with_the_next_command(self):
        ran = demo()
        self.assertEqual(ran.returncode, 0, ran.stderr)
        self.assertEqual(ran.stdout.splitlines()[-1].strip(), "make sample")

    def test_the_demo_bypasses_a_proxy_and_ignores_cdpath(self):
        # The server on the taken port never answers.
        ran = demo(ALL_PROXY="http://127.0.0.1:9984", NO_PROXY="", CDPATH=".")
        self.assertEqual(ran.returncode, 0, ran.stderr)

    def test_two_demos_at_once_do_not_share_ports(self):
        with ThreadPoolExecutor(2) as pool:
            for ran in pool.map(lambda _: demo(), range(2)):
                self.assertEqual(ran.returncode, 0, ran.stderr)

    def test_a_federation_that_loses_a_port_is_stopped_and_started_elsewhere(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        program = folder / "cairn"
        program.write_text(LOSES_A_PORT_ONCE)
        program.chmod(0o755)
        ran = demo(program)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        self.assertTrue((folder / "cairn.stopped").exists())

    def test_a_chosen_port_that_is_taken_is_an_error(self):
        ran = demo(BASE_PORT="9984")
        self.assertEqual(ran.returncode, 1)
        self.assertIn("set BASE_PORT", ran.stderr)

    def test_the_commands_of_the_sample_work_and_it_leaves_nothing(self):
        command = [ROOT / "examples/sample.sh", CAIRN]
        sample = self.enterContext(
            subprocess.Popen(command, env=SETTINGS, stdout=subprocess.PIPE, text=True)
        )
        self.addCleanup(sample.terminate)
        indented = []
        for line in sample.stdout:
            if line.startswith("Ctrl-C"):
                break
            if line.startswith("  "):
                indented.append(line.strip())
        url = indented[0].removeprefix("explorer: ")
        request = urllib.request.Request(url, headers={"Accept": "text/html"})
        self.assertIn(b"P-1001-A", urllib.request.urlopen(request).read())
        script = "\n".join([*indented[1:], "pwd"])
        printed = subprocess.check_output(
            ["bash", "-ec", script], env=SETTINGS, text=True
        )
        self.assertIn("committed", printed)

        # Like an impatient user, this repeats the signal during the clean-up.
        while sample.poll() is None:
            sample.send_signal(signal.SIGTERM)
            time.sleep(0.05)
        self.assertEqual(sample.wait(), 0)
        self.assertFalse(Path(printed.splitlines()[-1]).exists())
        self.assertRaises(OSError, urllib.request.urlopen, url)


if __name__ == "__main__":
    unittest.main()
