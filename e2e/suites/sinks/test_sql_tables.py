"""What the tables say: the guide's answers, the API's accounts, and the ledgers of released versions."""

import os
import re
import subprocess
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import psycopg
import pytest
from cairn_client import Client, Create, Escrow, SigningKey, Threshold, Transfer
from cairn_client.transaction import AMOUNT_MAX

from harness import CAIRN, ROOT, Database, Federation, Postgres, Process, cairn, program, start_released
from sql_support import assert_accounts_equal_the_api, check, contents, creation, flags, height, load

GUIDE = (ROOT / "docs/guides/sql.md").read_text()
SETUP, *QUESTIONS, INDEXES, RIGHTS = re.findall(r"```sql\n(.*?)```", GUIDE, re.DOTALL)


@dataclass
class Story:
    """The ledger of docs/guides/assets.md, and the tables at its end."""

    federation: Federation
    database: Database
    directory: Path

    def run(self, script: str, *line: str) -> str:
        variables = {
            "PATH": f"{self.directory.parent}:{Path(program('psql')).parent}:{os.environ['PATH']}",
            "CAIRN_URL": self.federation.url,
            "PGHOST": "127.0.0.1",
            "PGPORT": str(self.database.port),
            "PGUSER": "postgres",
            "PGDATABASE": self.database.name,
        }
        return subprocess.check_output(line, input=script, text=True, cwd=self.directory, env=variables)


@pytest.fixture(scope="module")
def story(postgres: Postgres, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Story]:
    top = tmp_path_factory.mktemp("story")
    (top / "cairn").symlink_to(CAIRN)
    (top / "examples").symlink_to(ROOT / "examples")
    (top / "trial").mkdir()
    blocks = re.findall(r"```console\n(.*?)```", (ROOT / "docs/guides/assets.md").read_text(), re.DOTALL)
    script = "".join(it for it in blocks if "copy.json" not in it).partition("$ cairn escrow claim")[0]
    script = "cd ..\n" + script.replace("$ ", "").replace("mkdir", "mkdir -p")
    with Federation(top / "federation") as federation:
        made = Story(federation, postgres.database(), top / "trial")
        made.run("", "bash", "-ec", script)
        load(federation.url, made.database)
        made.run("", "bash", "-ec", re.findall(r"```sh\n(.*?)```", GUIDE, re.DOTALL)[0])
        yield made


@pytest.fixture(scope="module")
def full(story: Story, postgres: Postgres) -> Database:
    """The same ledger after all that the story lacks, loaded in two steps, with the guide's roles and indexes."""
    database, url = postgres.database(), story.federation.url
    database.rows("CREATE ROLE cairn LOGIN; CREATE ROLE analyst LOGIN;" + RIGHTS)
    a, b, c = (SigningKey.generate() for _ in range(3))
    with story.federation.client() as client:
        client.declare_class({"name": "large", "reissuable": True}, a)
        large = client.create(Create({"n": 1}, class_="large", to={a.public: AMOUNT_MAX}), a).asset
        for _ in range(2):
            client.create(Create(issue=large, to={a.public: AMOUNT_MAX}), a)
        nested = Threshold(1, [c.public, Threshold(2, [a.public, b.public])])
        client.create(Create(None, to=[(nested, 7), (Threshold(2, [a.public, b.public, c.public]), 5)]), a)
        escrow = client.transfer(Transfer(large, escrow=Escrow(b.public, 9, 253_402_300_799_999)), a)
        statement = client.create(Create({"revoked": True}, about=large), c)
        load(url, database.as_role("cairn"))
        database.rows(INDEXES)
        client.claim(escrow.id, b, amount="everything")
        client.revoke(statement.id, c)
    httpx.post(f"{url}/api/v2/transactions?certify=true", content=EXPIRED, headers=JSON).raise_for_status()
    member = ["--url", url, "--key", story.federation.directory / "members/validator-0.key"]
    cairn("observer", "admit", "auditor", c.public, *member)
    cairn("policy", "vote", "--assets", "classes-only", *member)
    load(url, database.as_role("cairn"))
    return database


JSON = {"content-type": "application/json"}
EXPIRED = creation({"text": "\0"}, {"$cairn": {"until": 1}})


@pytest.mark.parametrize("number", range(1, 21))
def test_the_guide_shows_the_answer_to_its_question(story: Story, number: int) -> None:
    assert len(QUESTIONS) == 20
    question = QUESTIONS[number - 1]
    shown = [re.sub(r" *\| *", "|", it) for it in re.findall(r"^--  (.*)", question, re.MULTILINE)]
    answer = story.run(SETUP + question, "psql", "-XAq", "-Pfooter=off", "-vON_ERROR_STOP=1")
    assert len(shown) > 1 and answer.splitlines() == shown


def test_accounts_equal_those_of_the_api(story: Story, full: Database) -> None:
    reader = full.as_role("analyst")
    with story.federation.client() as client:
        for at in (None, full.value("SELECT max(height) FROM cairn.escrows"), 4):
            assert_accounts_equal_the_api(client, reader, at)
        query = "SELECT transaction_id, own, joint, escrow_in, escrow_out FROM cairn.movements"
        for (owner,) in reader.rows("SELECT DISTINCT owner FROM cairn.joint_owners"):
            assert reader.rows(f"{query} WHERE owner = %s ORDER BY height, index", owner) == [
                (it["transaction_id"], *it["net"].values()) for it in client.movements(owner)
            ]
    assert reader.value("SELECT max(own) FROM cairn.balances") == 3 * AMOUNT_MAX - 9
    check(story.federation.url, reader)


def test_refusals_revocations_and_declarations_have_rows(full: Database) -> None:
    assert full.rows("SELECT code, original FROM cairn.refusals") == [("EXPIRED", EXPIRED)]
    revoked = "SELECT data FROM cairn.statements EXCEPT SELECT data FROM cairn.current_statements"
    assert full.rows(revoked) == [({"revoked": True},)]
    kinds = full.value("SELECT array_agg(DISTINCT kind) FROM cairn.declarations")
    assert kinds == ["class", "observer", "policy", "policy_vote"]


def test_a_moment_is_a_height_a_time_or_the_end_of_a_day(story: Story) -> None:
    with story.database.connect() as connection, connection.transaction(force_rollback=True):
        midnight = datetime(2020, 6, 1, 22, tzinfo=UTC)
        connection.execute("SET TIME ZONE 2")
        step = timedelta(milliseconds=1)
        connection.execute("UPDATE cairn.blocks SET time = %s + (height - 4) * %s", [midnight, step])
        for moment, expected in {
            "'2020-05-31'": 0,
            "'2020-06-01'": 3,
            "date '2020-06-01'": 3,
            "'2020-06-02 00:00'": 4,
            "timestamp '2020-06-02 00:00:00.001'": 5,
            "'2020-06-01T22:00:00.002Z'": 6,
            "'2'": 2,
            "now()": height(story.database),
        }.items():
            query = (
                f"SELECT cairn.height_at({moment}), coalesce(max(height), 0) FROM cairn.outputs_at({moment})"
            )
            assert connection.execute(query).fetchone() == (expected, expected), moment
        with pytest.raises(psycopg.DataError, match="the sink has reached"):
            connection.execute("SELECT * FROM cairn.balances_at(1000000)")


Column = tuple[str, str, str, bool | None]  # name, type, comment, and whether it is in the primary key
Relation = tuple[str, str, list[Column]]  # name, comment, columns


def column_table(columns: list[Column]) -> list[str]:
    rows = [f"| `{it[0]}` | {it[1]}{', key' if it[3] else ''} | {it[2]} |" for it in columns]
    return ["\n| column | type | meaning |\n|---|---|---|", *rows] if rows else []


def describe_relations(sections: dict[str, list[Relation]]) -> list[str]:
    """A column that four or more relations describe alike is described once, under "Common columns"."""
    counts = Counter(it[:3] for section in sections.values() for _, _, columns in section for it in columns)
    common: dict[str, tuple[str, str, str]] = {}
    for column, count in counts.most_common():
        if count >= 4:
            common.setdefault(column[0], column)
    parts = ["\n## Common columns", *column_table([(*it, False) for it in sorted(common.values())])]
    for title, section in sections.items():
        parts.append(f"\n## {title}")
        for name, comment, columns in section:
            parts.append(f"\n### {name}\n\n{comment}")
            shared = [it for it in columns if it[:3] in common.values()]
            if shared:
                names = ", ".join(f"`{it[0]}`{' (key)' if it[3] else ''}" for it in shared)
                parts.append(f"\nCommon columns: {names}.")
            parts += column_table([it for it in columns if it not in shared])
    return parts


def test_the_reference_has_the_comment_of_every_column(story: Story) -> None:
    rows = story.database.rows
    sections: dict[str, list[Relation]] = {}
    for title, kind in (("Views", "v"), ("Tables", "r")):
        for oid, name, comment in rows(
            "SELECT oid, relname, obj_description(oid, 'pg_class') FROM pg_class "
            f"WHERE relnamespace = 'cairn'::regnamespace AND relkind = '{kind}' ORDER BY relname"
        ):
            columns = rows(
                "SELECT attname, replace(atttypid::regtype::text, ' with time zone', 'tz'), "
                "col_description(attrelid, attnum), attnum = ANY (conkey) FROM pg_attribute "
                "LEFT JOIN pg_constraint ON conrelid = attrelid AND contype = 'p' "
                f"WHERE attrelid = {oid} AND attnum > 0 ORDER BY attnum"
            )
            assert comment and all(it[2] for it in columns), name
            assert kind == "v" or name == "outbox_settings" or any(it[3] for it in columns), (
                f"{name} has no primary key"
            )
            sections.setdefault(title, []).append((name, comment, columns))
    parts = describe_relations(sections)
    parts.append("\n## Functions\n\n| function | arguments | result |\n|---|---|---|")
    for name, arguments, comment in rows(
        "SELECT proname, string_agg(replace(oidvectortypes(proargtypes), ' with time zone', 'tz'), ' or ' "
        "ORDER BY oid), obj_description(oid, 'pg_proc') FROM pg_proc "
        "WHERE pronamespace = 'cairn'::regnamespace GROUP BY 1, 3 ORDER BY 1"
    ):
        assert comment, name
        parts.append(f"| `{name}` | {arguments} | {comment} |")
    page = ROOT / "docs/reference/sql.md"
    text = page.read_text().partition("\n## ")[0] + "\n".join(parts) + "\n"
    if os.environ.get("UPDATE_GOLDENFILES"):
        page.write_text(text)
    assert page.read_text() == text, "UPDATE_GOLDENFILES=1 writes the page"


def test_the_check_finds_and_repairs_rows_of_every_table(
    story: Story, full: Database, postgres: Postgres
) -> None:
    database, url = postgres.database(f"TEMPLATE {full.name}"), story.federation.url
    first = "WHERE ctid = (SELECT min(ctid) FROM {table})"
    damage = {
        "position": ("UPDATE {table} SET height = 3", 0, 1, 0),
        "blocks": ("UPDATE {table} SET time = time + '1 us' WHERE height < 3", 0, 2, 0),
        "transactions": ("UPDATE {table} SET metadata = NULL " + first, 0, 1, 0),
        "refusals": ("UPDATE {table} SET original = ''", 0, 1, 0),
        "assets": ("UPDATE {table} SET data = data || jsonb_build_object('a', 1) " + first, 0, 1, 0),
        "expiries": ("INSERT INTO {table} VALUES ('x', 1, now())", 0, 0, 1),
        "parents": (
            "ALTER TABLE {table} DROP CONSTRAINT parents_pkey; INSERT INTO {table} TABLE {table}",
            0,
            0,
            2,
        ),
        "outputs": ("UPDATE {table} SET owners = owners || owners " + first, 0, 1, 0),
        "joint_owners": ("DELETE FROM {table} " + first, 1, 0, 0),
        "spends": ("INSERT INTO {table} VALUES ('x', 0, 2, 'y'), ('x', 1, -1, 'y')", 0, 0, 2),
        "unspent": ("UPDATE {table} SET output_index = 999 " + first, 1, 0, 1),
        "statements": ("UPDATE {table} SET height = 1000000 " + first, 1, 0, 1),
        "files": ("TRUNCATE {table}", 1, 0, 0),
        "declarations": ("UPDATE {table} SET kind = 'Class' " + first, 0, 1, 0),
        "erasures": ("INSERT INTO {table} VALUES ('x', 1, now(), 'owner', ARRAY['y'])", 0, 0, 1),
        "erasure_targets": ("INSERT INTO {table} VALUES ('x', 'y', 1, 'z')", 0, 0, 1),
        "link_versions": ("INSERT INTO {table} VALUES ('x', '', 1, 1, now(), '', '', 1, true)", 0, 0, 1),
        "move_steps": (
            "INSERT INTO {table} VALUES ('x', '', 1, now(), '', 0, '', '', '', 1, ARRAY['y'], now())",
            *(0, 0, 1),
        ),
        "deliveries": ("INSERT INTO {table} VALUES ('x', 1, now(), 'y', now(), 1)", 0, 0, 1),
        "carried_declarations": ("INSERT INTO {table} VALUES ('x', 0, 1, now(), 'y', 'z', '1')", 0, 0, 1),
        "elections": ("INSERT INTO {table} VALUES ('x', 1, now(), 'y', 'z')", 0, 0, 1),
        "validator_sets": ("UPDATE {table} SET power = power + 1", 0, 1, 0),
    }
    database.rows(";".join(it[0].format(table=f"cairn.{name}") for name, it in damage.items()))
    damaged = contents(database)
    assert damaged.keys() == damage.keys()
    found = cairn("sink", "check", *flags(url, database), check=False)
    assert found.returncode == 1 and contents(database) == damaged
    for name, (_, missing, changed, extra) in damage.items():
        assert f"{name}: {missing} missing, {changed} changed, {extra} extra" in found.stdout, found.stderr
    check(url, database, "--repair")
    assert contents(database) == contents(full)


def test_the_tables_of_another_chain_stay_as_they_are(story: Story, federation: Federation) -> None:
    before = contents(story.database)
    for command in (["postgres", "--rewind"], ["check", "--repair"]):
        ended = cairn("sink", *command, *flags(federation.url, story.database), check=False)
        assert ended.returncode == 1 and "another chain" in ended.stderr
    assert contents(story.database) == before


@pytest.mark.parametrize(("version", "elections"), [("02436c9", []), ("fca89d8", [("validator-2", 3)])])
def test_a_released_ledger_loads(
    version: str, elections: list[object], database: Database, spawn: Callable[..., Process], tmp_path: Path
) -> None:
    with Client(url := start_released(version, tmp_path, spawn), retries=100) as client:
        sink = spawn("sink", "postgres", *flags(url, database))
        sink.until(lambda: height(database) == client.current_height() > 0)
        check(url, database)
        assert_accounts_equal_the_api(client, database)
        validators = {(it["name"], it["power"]) for it in client.get("validators")["validators"]}
    assert set(database.rows("SELECT name, power FROM cairn.validators")) == validators
    votes = "SELECT validator, sum(v.power) FROM cairn.elections JOIN cairn.votes v ON election_id = id GROUP BY 1"
    assert database.rows(votes) == elections
