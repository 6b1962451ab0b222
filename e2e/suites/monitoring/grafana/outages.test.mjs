// Kills the validators of a real federation under load, and checks what the dashboards show. Each test continues from
// the one before. run.sh sets $CAIRN to the program and $CAIRN_FEDERATION to the folder of `cairn dev`.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { cluster, fleet, operator } from './dashboards.mjs';
import { dashboardAt, marksAt } from './display.mjs';
import { now, query, STEP } from './prometheus.mjs';

const ATTEMPTS = Number(process.env.ATTEMPTS ?? 120);

const home = (index) => `${process.env.CAIRN_FEDERATION}/validator-${index}`;
const kill = (index, signal = 'SIGKILL') => process.kill(Number(readFileSync(`${home(index)}/pid`, 'utf8')), signal);

function start(index) {
  const options = ['node', '--end-with-parent', `${process.pid}`, '--config', `${home(index)}/cairn.toml`];
  spawn(process.env.CAIRN, options, { stdio: 'ignore' }).unref();
}

/** Repeats a check after each scrape until it passes. */
async function eventually(check) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await check();
    } catch (error) {
      if (attempt >= ATTEMPTS) throw error;
      await sleep(STEP * 1000);
    }
  }
}

/** The time of the second scrape since the targets stopped answering, by Prometheus's own record. */
function secondFailedScrape(targets) {
  return eventually(async () => {
    const series = await query(`up{${targets}}[1h]`, now(), true);
    assert.ok(series.length > 0 && series.every(({ values }) => values.at(-1) + values.at(-2) === 0), 'a target answers');
    return Math.max(...series.map(({ times, values }) => times[values.lastIndexOf(1) + 1])) + STEP;
  });
}

/** Compares parts of a dashboard with texts or patterns. `undefined` means that the part is not drawn. */
async function shows(board, time, expected) {
  const titles = Object.keys(expected).map((name) => name.split(' / ')[0]);
  const parts = new Map(await dashboardAt(board, time, ({ title }) => titles.includes(title)));
  const actual = Object.entries(expected).map(([name, wanted]) => {
    const text = parts.get(name);
    return [name, wanted instanceof RegExp && wanted.test(text) ? wanted : text];
  });
  assert.deepEqual(Object.fromEntries(actual), expected);
}

/** The parts of all panels that match a pattern, each as "Ready / validator-0 = green: ready". */
async function matching(boards, time, pattern) {
  const parts = await Promise.all(boards.map((board) => dashboardAt(board, time)));
  return parts.flat().map((part) => part.join(' = ')).filter((part) => pattern.test(part));
}

/** Waits until both dashboards show what is expected, and returns that time. */
const comeToShow = (inCluster, inFleet) =>
  eventually(async () => {
    // A scrape is stored when it ends, with the time at which it began. A gap in a graph begins just after a step.
    const time = Math.floor(now()) - 1.5 * STEP;
    await shows(cluster, time, inCluster);
    await shows(fleet, time, inFleet);
    return time;
  });

const becomeHealthy = () =>
  comeToShow(
    {
      'Validators ready / ready': 'blue: 4',
      'Validators ready / of': 'plain: 4',
      'Connected voting power': 'green: 100%',
      'Quorum margin': 'green: 1',
      Committed: /^blue: [\d.]*[1-9][\d.]* c\/s$/,
      'Commit latency, median': /: [\d.]+ m?s$/,
      'Validators / validator-3 / Ready': 'green: yes',
      'Ready / validator-3': 'green: ready',
      'Sees a quorum / validator-3': 'green: quorum',
      'Voting / validator-3': 'green: votes',
      'Leader of the log / validator-3': /^(green: leader|blue: follower)$/,
      'Batches that the log ordered / validator-0': /^line: [\d.]+%$/,
      'Store reachable / validator-3': 'green: reachable',
      'Pruned history / validator-3': 'green: safe',
      'API certificate expires in': 'plain: none reported',
      'Sinks / postgres / State': 'green: running',
      'Observers / observer-0 / Ready': 'green: yes',
      'Gateway replicas / gateway-0 / Reaches the ledger': 'green: yes',
    },
    {
      'Without a quorum': 'green: 0',
      'No fault tolerance': 'green: 0',
      'Not all ready': 'green: 0',
      'All clusters / dev / Quorum margin': 'green: 1',
    },
  );

test('a healthy federation', async () => {
  await becomeHealthy();
  // On a busy or full machine, latency and disk are rightly red.
  const redOrNameless = /^(?!.*latency|.*Disk used).* = red:| \/ [ :]/;
  await eventually(async () => assert.deepEqual(await matching([cluster, fleet], now(), redOrNameless), []));
});

test('one operator leads, and one stands by', { skip: Boolean(process.env.CAIRN_WITHOUT_OPERATOR) }, () =>
  eventually(async () => {
    await shows(operator, now(), { Leaders: 'green: 1', CRD: 'green: current', 'Undecodable clusters': 'green: 0' });
    const states = (await matching([operator], now(), /^Leader \//)).map((part) => part.split(' = ')[1]);
    assert.deepEqual(states.sort(), ['green: leader', 'plain: standby']);
  }),
);

test('a dead validator', async () => {
  kill(3);
  const time = await comeToShow(
    {
      'Validators ready / ready': 'blue: 3',
      'Connected voting power': 'orange: 75%',
      'Quorum margin': 'orange: 0',
      'Validators / validator-0 / Ready': 'green: yes',
      'Validators / validator-3 / Ready': 'red: no answer',
      'Validators / validator-3 / Behind': 'plain: –',
      'Ready / validator-0': 'green: ready',
      'Ready / validator-3': 'red: no answer',
      'CPU / validator-3': undefined,
    },
    {
      'Without a quorum': 'green: 0',
      'No fault tolerance': 'orange: 1',
      'Not all ready': 'orange: 1',
      'All clusters / dev / Quorum margin': 'orange: 0',
    },
  );
  // The others pass over a proposer only after it has failed its turn.
  assert.deepEqual(await matching([cluster, fleet], time, /^(?!Passed over).*validator-3.* = green:/), []);
});

test('a lost quorum', async () => {
  kill(2);
  const time = await comeToShow(
    {
      'Connected voting power': 'red: 50%',
      'Quorum margin': 'red: none',
      'Validators / validator-0 / Sees a quorum': 'red: no',
      'Validators / validator-1 / Sees a quorum': 'red: no',
      'Sees a quorum / validator-0': 'red: no quorum',
      'Sees a quorum / validator-1': 'red: no quorum',
      'Sees a quorum / validator-2': 'red: no answer',
    },
    {
      'Without a quorum': 'red: 1',
      'No fault tolerance': 'orange: 1',
      'All clusters / dev / Quorum margin': 'red: no quorum',
    },
  );
  assert.deepEqual(await matching([cluster, fleet], time, /quorum.* = green:/i), []);
});

test('an alert is marked while it fires', () =>
  eventually(async () => assert.deepEqual(await marksAt(cluster, 'Alert', now()), ['QuorumLost'])));

test('the validators come back, and their starts are marked', async () => {
  start(2);
  start(3);
  const time = await becomeHealthy();
  const [{ labels }] = await query('up{cairndb_io_validator="validator-3"}', time, true);
  const marks = await marksAt(cluster, 'Start', time);
  assert.ok(marks.includes(`${labels.instance} started`), `${marks}`);
});

test('two scrapes after all validators have died at once, only the observer and the sink look healthy', async () => {
  // The gateway goes first, because it would notice only at its next check.
  process.kill(Number(readFileSync(`${process.env.CAIRN_FEDERATION}/gateway/pid`, 'utf8')), 'SIGKILL');
  await secondFailedScrape('cairndb_io_gateway="gateway-0"');
  // One of them hangs, so `cairn dev` keeps the observer and the sink running.
  kill(0, 'SIGSTOP');
  for (const index of [1, 2, 3]) kill(index);
  const time = await secondFailedScrape('cairndb_io_validator=~"validator-.*"');
  assert.deepEqual(await matching([cluster, fleet], time, /^(?!Sinks|.*observer-0).* = green:/), []);
  await shows(cluster, time, {
    'Validators ready / ready': 'red: 0',
    'Quorum margin': 'red: no answer',
    Committed: 'plain: No data',
    Refused: 'plain: No data',
    'Validators / validator-0 / Ready': 'red: no answer',
    'Ready / validator-0': 'red: no answer',
    'Transactions / committed': undefined,
  });
  await shows(fleet, time, {
    'Without a quorum': 'red: 1',
    'Not all ready': 'orange: 1',
    Committed: 'plain: No data',
    'All clusters / dev / Ready': 'plain: 0',
    'All clusters / dev / Quorum margin': 'red: no answer',
    'Committed, by cluster / dev/dev': undefined,
  });
});

const ALIVE = / = (green|blue|line):/;

test('two scrapes after every process has died, no panel looks healthy and every line has ended', async () => {
  kill(0);
  const time = await secondFailedScrape('job="cairn"');
  // A fault stays visible, and a killed validator may have repaired a file at its start.
  const alive = (await matching([cluster, fleet], time, ALIVE)).filter((part) => !/^Repaired.*line: (?!0$)/.test(part));
  assert.deepEqual(alive, ['Clusters = blue: 1']);
  await shows(cluster, time, {
    'Sinks / postgres / State': 'red: no answer',
    'Observers / observer-0 / Ready': 'red: no answer',
    'Gateway replicas / gateway-0 / Reaches the ledger': 'red: no answer',
  });
});

test('no panel looks healthy when Prometheus has no targets, as after the pods are deleted', async () => {
  const afterAllSamples = now() + 3600;
  assert.deepEqual(await matching([cluster, fleet, operator], afterAllSamples, ALIVE), []);
  await shows(cluster, afterAllSamples, { 'Quorum margin': 'red: no answer' });
  await shows(operator, afterAllSamples, { Leaders: 'red: 0' });
});
