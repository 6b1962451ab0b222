// Asks the Prometheus at $CAIRN_PROMETHEUS what a dashboard asks. Times are in seconds.
import assert from 'node:assert/strict';

/** The scrape interval of environment.sh, which is also the step of range queries. */
export const STEP = 1;
/** The length of the time range. */
const RANGE = 30;
/** The window that Grafana gives rates by default. It is far longer than two of these scrapes. */
const RATE_INTERVAL = '1m';

export const now = () => Date.now() / 1000;

async function get(path, parameters) {
  const response = await fetch(`${process.env.CAIRN_PROMETHEUS}/api/v1/${path}?${new URLSearchParams(parameters)}`);
  const answer = await response.json();
  assert.equal(answer.status, 'success', `${answer.error}: ${JSON.stringify(parameters)}`);
  return answer.data;
}

/** The series of an expression at a time, or over the time range that ends then. */
export async function query(expression, time, instant) {
  const end = Math.floor(time / STEP) * STEP;
  const { result } = instant
    ? await get('query', { query: expression, time })
    : await get('query_range', { query: expression, start: end - RANGE, end, step: STEP });
  return result.map(({ metric, value, values = [value] }) => ({
    labels: metric,
    times: values.map((sample) => sample[0]),
    values: values.map((sample) => Number(sample[1].replace('Inf', 'Infinity'))),
  }));
}

/** Returns `query` for the expressions of a dashboard, whose variables have their defaults: all, or the first. */
export async function withVariables(board) {
  const chosen = { __rate_interval: RATE_INTERVAL };
  const filled = (text) => text.replace(/\$(\w+)/g, (_, name) => chosen[name] ?? assert.fail(`$${name} has no value`));
  for (const variable of board.templating.list.filter(({ type }) => type === 'query')) {
    const [, selector, label] = filled(variable.query).match(/^label_values\((.*), (\w+)\)$/);
    chosen[variable.name] = variable.allValue ?? (await get(`label/${label}/values`, { 'match[]': selector }))[0];
  }
  return (expression, time, instant) => query(filled(expression), time, instant);
}
