// Gives the panels values that the federation of outages.test.mjs does not produce.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cluster, fleet, operator, panelsOf } from './dashboards.mjs';
import { panelAt } from './display.mjs';

const panels = (type) => [cluster, fleet, operator].flatMap(panelsOf).filter((panel) => panel.type === type);
const series = (value, labels = {}) => [{ labels, times: [0], values: [value] }];
const texts = async (panel, answer) => (await panelAt(panel, () => answer, 0)).map(([, text]) => text);

for (const panel of panels('state-timeline')) {
  test(`each state of "${panel.title}" has its own text and colour`, async () => {
    for (const [value, { text, color }] of Object.entries(panel.fieldConfig.defaults.mappings[0].options)) {
      const hue = color === 'text' ? 'plain' : color.replace('dark-', '');
      assert.deepEqual(await texts(panel, series(Number(value))), [`${hue}: ${text}`]);
    }
  });
}

test('a missing number and NaN have no colour', async () => {
  for (const panel of [...panels('stat'), ...panels('table')]) {
    for (const text of [...(await texts(panel, [])), ...(await texts(panel, series(Number.NaN)))]) {
      assert.match(text, /^plain: (No data|none reported|–)$/, `${panel.title} shows ${text}`);
    }
  }
});

test('a name of digits is not shown as a number', async () => {
  const table = panelsOf(fleet).find(({ title }) => title === 'All clusters');
  const cells = await texts(table, series(1, { namespace: '2024', cairndb_io_cluster: '007' }));
  assert.deepEqual(cells.slice(0, 2), ['plain: 2024', 'plain: 007']);
});
