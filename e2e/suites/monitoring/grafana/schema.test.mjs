// Checks every option of the dashboards against @grafana/schema. That schema consists of TypeScript types, so each
// part of a dashboard is written as a literal of its type, and the compiler reports unknown names and wrong values.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { cluster, fleet, operator, panelsOf } from './dashboards.mjs';

const PLUGINS = {
  stat: 'Stat',
  timeseries: 'TimeSeries',
  'state-timeline': 'StateTimeline',
  heatmap: 'Heatmap',
  table: 'Table',
};
const plugin = (name) => `@grafana/schema/dist/esm/raw/composable/${name.toLowerCase()}/panelcfg/x/${name}PanelCfg_types.gen`;

// The schema leaves out what only the Prometheus data source reads, so these fields are declared here.
const TYPES = `
import type * as Schema from '@grafana/schema';
import type { DataLink, standardTransformers } from '@grafana/data';
${Object.values(PLUGINS).map((name) => `import type * as ${name} from '${plugin(name)}';`).join('\n')}
type Json<T> = T extends string ? \`\${T}\` : T extends object ? { [K in keyof T]: Json<T[K]> } : T;
type Field = Omit<Schema.FieldConfig, 'links'> & { links: DataLink[] };
type Transformation<K extends keyof typeof standardTransformers> = Parameters<(typeof standardTransformers)[K]['operator']>[0];
type Transformations = { merge: Transformation<'mergeTransformer'>; organize: Transformation<'organizeFieldsTransformer'> };
type Variable = Schema.VariableModel & { definition?: string };
type Annotation = Schema.AnnotationQuery & {
  expr: string; step: string; titleFormat: string; textFormat: string; tagKeys?: string; useValueForTime: boolean;
};
type Target = Schema.DataQuery & {
  expr: string; legendFormat: string; instant: boolean; range: boolean;
  editorMode: 'code'; format: 'time_series' | 'table' | 'heatmap';
};`;

/** The parts of a dashboard, each as its place, type and value. */
function* partsOf(board) {
  const { annotations, templating, panels, ...rest } = board;
  yield [board.title, 'Schema.Dashboard', rest];
  for (const one of annotations.list) yield [one.name, 'Annotation', one];
  for (const one of templating.list) yield [one.name, 'Variable', one];
  for (const row of panels.filter(({ type }) => type === 'row')) yield [row.title, 'Schema.RowPanel', { ...row, panels: [] }];
  for (const panel of panelsOf(board)) {
    const { title, type, fieldConfig } = panel;
    const custom = type === 'stat' ? 'Record<string, never>' : `Partial<${PLUGINS[type]}.FieldConfig>`;
    yield [title, 'Schema.Panel', panel];
    yield [title, 'Target[]', panel.targets];
    yield [title, `Partial<${PLUGINS[type]}.Options>`, panel.options];
    yield [title, custom, fieldConfig.defaults.custom];
    for (const { id, options } of panel.transformations ?? []) yield [title, `Transformations['${id}']`, options];
    for (const { id, value } of fieldConfig.overrides.flatMap((one) => one.properties)) {
      yield [title, `${id.startsWith('custom.') ? custom : 'Field'}['${id.replace('custom.', '')}']`, value];
    }
  }
}

/** The compiler's errors, each with the place in the dashboard. */
function errorsOf(boards) {
  const parts = boards.flatMap((board) => [...partsOf(board)]);
  const literals = parts.map(([, type, value]) => `(${JSON.stringify(value)}) satisfies Json<${type}>;`);
  const modules = fileURLToPath(new URL('node_modules', import.meta.url));
  const cwd = mkdtempSync(`${modules}/.schema-`);
  writeFileSync(`${cwd}/parts.ts`, literals.join('\n') + TYPES);
  const options = ['--noEmit', '--strict', '--skipLibCheck', '--module', 'preserve', 'parts.ts'];
  const { status, stdout, stderr, error } = spawnSync(`${modules}/.bin/tsc`, options, { cwd, encoding: 'utf8' });
  rmSync(cwd, { recursive: true });
  assert.ifError(error);
  const errors = [...stdout.matchAll(/^parts\.ts\((\d+),\d+\): (.*)/gm)];
  assert.equal(status === 0, errors.length === 0, stdout + stderr);
  return errors.map(([, line, message]) => `${parts[line - 1]?.[0]}: ${message}`);
}

test("every option has a name and a value of Grafana's schema", () => {
  assert.deepEqual(errorsOf([cluster, fleet, operator]), []);
});

test('wrong names and values are detected', () => {
  const board = structuredClone(operator);
  const first = (type) => panelsOf(board).find((panel) => panel.type === type);
  board.annotations.list[0].useValueForTime = 'off';
  first('stat').options.graphMode = 'off';
  first('timeseries').fieldConfig.defaults.custom.opacity = 5;
  first('heatmap').options.color.shades = 64;
  first('state-timeline').fieldConfig.defaults.color.mode = 'mappings';
  first('table').transformations[1].options.hideByName = {};
  first('table').fieldConfig.overrides[0].properties.push({ id: 'custom.cellOptions', value: { type: 'colour' } });
  const errors = errorsOf([board]);
  assert.equal(errors.length, 7, errors.join('\n'));
});
