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
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from subprocess import PIPE
from threading import Thread

ROOT = Path(__file__).resolve().parents[2]
CAIRN = os.environ["DEBUG_CAIRN"]
SETTINGS = os.environ | {"CAIRN_SHARDS": "/absent", "CAIRN_PROFILE": "/absent"}


def demo(**variables):
    command = [ROOT / "e2e/demo.sh", CAIRN]
    return subprocess.run(
        command, env=SETTINGS | variables, capture_output=True, text=True, check=False
    )


class AlwaysReady(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()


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

    def test_cairn_dev_fails_if_a_port_is_taken_after_its_check(self):
        data = Path(self.enterContext(tempfile.TemporaryDirectory()))
        # Opening a named pipe waits for a reader, so no validator starts before this test reads.
        first_log = data / "validator-0/node.log"
        first_log.parent.mkdir()
        os.mkfifo(first_log)
        command = [CAIRN, "dev", "--data-dir", data, "--base-port", "10184"]
        dev = self.enterContext(
            subprocess.Popen(command, stdout=PIPE, stderr=PIPE, text=True)
        )
        self.addCleanup(dev.kill)
        while dev.poll() is None and not (data / "genesis.json").exists():
            time.sleep(0.05)
        self.assertIsNone(dev.poll())

        second_admin_port = ("127.0.0.1", 10196)
        stranger = self.enterContext(HTTPServer(second_admin_port, AlwaysReady))
        Thread(target=stranger.serve_forever).start()
        self.addCleanup(stranger.shutdown)
        Thread(target=first_log.read_bytes, daemon=True).start()

        self.assertEqual(dev.stdout.readline(), "")
        self.assertEqual(dev.wait(), 13)
        notes = dev.stderr.read()
        self.assertIn("a port of validator-1; --base-port", notes)
        self.assertNotIn("validator-1 is ready", notes)

    def test_cairn_dev_fails_if_a_pid_file_cannot_be_written(self):
        data = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (data / "validator-1/pid").mkdir(parents=True)
        command = [CAIRN, "dev", "--data-dir", data, "--base-port", "10184"]
        ran = subprocess.run(
            command, capture_output=True, text=True, check=False, timeout=120
        )
        self.assertEqual(ran.returncode, 1)
        self.assertIn("validator-1/pid", ran.stderr)

    def test_a_chosen_port_that_is_taken_is_an_error(self):
        ran = demo(BASE_PORT="9984")
        self.assertEqual(ran.returncode, 1)
        self.assertIn("set BASE_PORT", ran.stderr)

    def test_the_commands_of_the_sample_work_and_it_leaves_nothing(self):
        command = [ROOT / "examples/sample.sh", CAIRN]
        sample = self.enterContext(
            subprocess.Popen(command, env=SETTINGS, stdout=PIPE, text=True)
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
