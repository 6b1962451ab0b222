// Computes the texts and colours of a dashboard with @grafana/data.
//
// The library applies transformations, overrides, reducers, mappings, thresholds and units. What Grafana does outside of
// the library is assumed here, and each such place says so.
import { createRequire } from 'node:module';
import { panelsOf } from './dashboards.mjs';
import { STEP, withVariables } from './prometheus.mjs';

// The library's ES modules load only in a bundler.
const require = createRequire(import.meta.url);
const grafana = require('@grafana/data');
const { lastValueFrom, of } = require('rxjs');

// The library asks the browser for its language. Node.js has a navigator from version 21 on.
globalThis.navigator ??= { languages: ['en-US'] };

const theme = grafana.createTheme();
const replaceVariables = (text) => text;
const fieldConfigRegistry = new grafana.FieldConfigOptionsRegistry(() =>
  ['unit', 'min', 'max', 'noValue', 'color', 'thresholds', 'mappings', 'links', 'custom.cellOptions'].map((id) => ({
    id,
    path: id,
    process: grafana.identityOverrideProcessor,
    shouldApply: (field) => field.type !== 'time',
  })),
);

/** The name of a colour's hue, or "plain" for the colour of ordinary text. */
function hue(colour) {
  const is = (other) => grafana.colorManipulator.asHexString(other) === grafana.colorManipulator.asHexString(colour);
  if (is(theme.colors.text.primary)) return 'plain';
  return theme.visualization.hues.find(({ shades }) => shades.some((shade) => is(shade.color)))?.name ?? colour;
}

const shown = (display) => `${hue(display.color)}: ${grafana.formattedValueToString(display)}`;

// Assumed: the data source makes a frame of each series, names it by the legend, and notes the step.
function seriesFrame(target, { labels, times, values }) {
  const displayNameFromDS = target.legendFormat.replace(/{{(\w+)}}/g, (_, label) => labels[label] ?? '');
  return grafana.createDataFrame({
    fields: [
      { name: 'Time', type: 'time', values: times.map((time) => time * 1000), config: { interval: STEP * 1000 } },
      { name: 'Value', type: 'number', values, labels, config: { displayNameFromDS } },
    ],
  });
}

// Assumed: in the format "table" it makes a frame of each query, also of an empty one, with a column for each label.
function tableFrame(target, series) {
  const labels = [...new Set(series.flatMap((one) => Object.keys(one.labels)))];
  return grafana.createDataFrame({
    fields: [
      { name: 'Time', type: 'time', values: series.map((one) => one.times[0] * 1000) },
      ...labels.map((name) => ({ name, type: 'string', values: series.map((one) => one.labels[name] ?? '') })),
      { name: `Value #${target.refId}`, type: 'number', values: series.map((one) => one.values[0]) },
    ],
  });
}

async function framesOf(panel, query, time) {
  let data = [];
  for (const target of panel.targets) {
    const series = await query(target.expr, time, target.instant);
    if (target.format === 'table') data.push(tableFrame(target, series));
    else data.push(...series.map((one) => seriesFrame(target, one)));
  }
  for (const { id, options } of panel.transformations ?? []) {
    const transformer = Object.values(grafana.standardTransformers).find((one) => one.id === id);
    data = await lastValueFrom(of(data).pipe(transformer.operator(options, { interpolate: replaceVariables })));
  }
  const { fieldConfig } = panel;
  return grafana.applyFieldOverrides({ data, fieldConfig, fieldConfigRegistry, replaceVariables, theme });
}

/** The series that reach the right edge of a graph, each as `show` describes its last value. */
function rightEdge(frames, time, show) {
  return frames.flatMap((frame) => {
    const field = grafana.applyNullInsertThreshold({ frame, refFieldPseudoMax: time * 1000 }).fields[1];
    const value = field.values.at(-1);
    return Number.isFinite(value) ? [[field.config.displayNameFromDS, show(field, value)]] : [];
  });
}

// The colour of a line only tells it from the others.
const lines = (_, frames, time) =>
  rightEdge(frames, time, (field, value) => `line: ${grafana.formattedValueToString(field.display(value))}`);

/** For each type of panel: pairs of the name of a part, and what the part shows. */
const PARTS = {
  timeseries: lines,
  heatmap: lines,

  stat: ({ fieldConfig, options: { reduceOptions }, targets }, data) =>
    grafana
      .getFieldDisplayValues({ data, fieldConfig, reduceOptions, replaceVariables, theme })
      .map(({ display }) => [targets.length > 1 ? display.title : undefined, shown(display)]),

  // Assumed: a timeline that merges values and is coloured by thresholds ignores its mappings
  // (https://github.com/grafana/grafana/issues/71804).
  'state-timeline': ({ options }, frames, time) =>
    rightEdge(frames, time, (field, value) => {
      const ignoresMappings = options.mergeValues !== false && field.config.color.mode === 'thresholds';
      const config = ignoresMappings ? { ...field.config, mappings: [] } : field.config;
      return shown(grafana.getDisplayProcessor({ field: { ...field, config }, theme })(value));
    }),

  // A row is named by its first cell. Assumed: only cells with the option "color-text" have a colour.
  table: (_, [frame]) =>
    frame.fields.flatMap((field) =>
      Array.from(field.values, (value, row) => {
        const display = field.display(value);
        const color = field.config.custom?.cellOptions?.type === 'color-text' ? display.color : theme.colors.text.primary;
        const name = `${frame.fields[0].values[row]} / ${grafana.getFieldDisplayName(field, frame)}`;
        return [name, shown({ ...display, color })];
      }),
    ),
};

/** What a panel shows, as pairs such as ["Ready / validator-0", "green: ready"]. */
export async function panelAt(panel, query, time) {
  const parts = PARTS[panel.type](panel, await framesOf(panel, query, time), time);
  return parts.map(([name, text]) => [name === undefined ? panel.title : `${panel.title} / ${name}`, text]);
}

/** What the chosen panels of a dashboard show at a time. */
export async function dashboardAt(board, time, isChosen = () => true) {
  const query = await withVariables(board);
  const parts = [];
  for (const panel of panelsOf(board).filter(isChosen)) parts.push(...(await panelAt(panel, query, time)));
  return parts;
}

/** The texts of an annotation's marks in the last hour. Assumed: any `useValueForTime` that is truthy is on. */
export async function marksAt(board, name, time) {
  const { expr, textFormat, useValueForTime } = board.annotations.list.find((one) => one.name === name);
  const query = await withVariables(board);
  const isInRange = (mark) => time - 3600 <= mark && mark <= time;
  return (await query(expr, time, false))
    .filter(({ times, values }) => (useValueForTime ? values.map((value) => value / 1000) : times).some(isInRange))
    .map(({ labels }) => grafana.renderLegendFormat(textFormat, labels));
}
