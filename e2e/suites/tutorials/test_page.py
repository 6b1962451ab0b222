"""The comparison accepts what differs between runs, and nothing else."""

import unittest

from page import Command, Listing, compare, read_steps, with_real_ids

A, B, X, Y = (letter * 44 for letter in "abxy")


class PageTest(unittest.TestCase):
    def test_only_console_blocks_and_listings_are_steps(self) -> None:
        page = "```sh\nmake\n```\n```console\n$ a \\\n b\nc\n$ d\n```\n```python\n# p.py\npass\n```\n"
        steps = [
            Command("a  b", ["c"]),
            Command("d"),
            Listing("p.py", "# p.py\npass\n"),
        ]
        self.assertEqual(read_steps(page), steps)

    def test_a_command_goes_on_inside_quotes_and_in_a_list(self) -> None:
        page = "1. a\n\n   ```console\n   $ a '{\n    }' \"it's\"\n   b\n   ```\n"
        self.assertEqual(read_steps(page), [Command("a '{\n }' \"it's\"", ["b"])])

    def test_only_ids_heights_and_times_may_differ(self) -> None:
        for shown, output, fits in [
            (
                "block 2 at 2026-12-31T18:04:22Z",
                "block   31 at 2027-01-01T00:00:00Z",
                True,
            ),
            ("name height peers\nshop 2 3", "name height peers\nshop 14 3", True),
            ("name height peers\nshop 2 3", "name height peers\nshop 2 2", False),
            ("975 points", "950 points", False),
            ("…\nready\n…", "a b\nready", True),
            ("ready", "ready failed", False),
            ("ready", "", False),
            (f"{A} {B} {A}:0", f"{X} {Y} {X}:0", True),
            (f"{A} {A}", f"{X} {Y}", False),
            (f"{A} {B}", f"{X} {X}", False),
            (A, "null", False),
            ('{"a": [1,\n 2], "height": 6}', '{"a":[1,2],"height":9}', True),
            ('{"a": "1"}', '{"a":1}', False),
            ('{"a": 1}', '{"a":1,"b":2}', False),
            ('{"a": "…", "b": 2}', '{"a":[{"c":1}],"b":2}', True),
            ('{"a": "…", "b": 2}', '{"a":[{"c":1}],"b":3}', False),
            ('["6b…", "4a…", "6b…"]', f'["{X}","{Y}","{X}"]', True),
            ('["6b…", "6b…"]', f'["{X}","{Y}"]', False),
            ('["6b…"]', '["shop"]', False),
        ]:
            with self.subTest(shown=shown, output=output):
                self.assertEqual(
                    compare(shown.splitlines(), output.splitlines(), {}) is not None,
                    fits,
                )

    def test_a_command_gets_the_ids_of_earlier_output(self) -> None:
        ids = compare([f"asset {A}"], [f"asset {X}"], {})
        self.assertEqual(with_real_ids(f"ASSET={A}", ids or {}), f"ASSET={X}")


if __name__ == "__main__":
    unittest.main()
