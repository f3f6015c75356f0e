// Runs panels through Grafana's transformations, overrides, units and reducers.
//
// Reads a JSON list of {panel, results}. `results` has a list of series for each query of the panel, each series as
// {name, labels, points: [[Unix seconds, value as text]]}.
// Writes a list of {problems, rows}. A row maps names to cells, {text, color, links}: a table has a row for each line,
// any other panel one row with the last value of each series.
//
// Grafana's Prometheus data source and panels are under the AGPL and are not used. `framesOf` and PROPERTIES stand for them.

const fs = require("node:fs");

const grafana = require("@grafana/data");
const { lastValueFrom } = require("rxjs");

// Transformations read the window, and dates the navigator. Set before the package loads, they make it look for a DOM.
globalThis.window = {};
globalThis.navigator ??= { languages: ["en-US"] };

const theme = grafana.createTheme();
const COLORS = new Map(["green", "orange", "red", "blue", "gray"].map((name) => [theme.visualization.getColorByName(name), name]));
const TRANSFORMERS = [...new Map(Object.values(grafana.standardTransformers).map((each) => [each.id, each])).values()];
const PROPERTIES = ["color", "decimals", "links", "mappings", "max", "min", "noValue", "thresholds", "unit"];

grafana.standardTransformersRegistry.setInit(() =>
  TRANSFORMERS.map((each) => ({ id: each.id, name: each.name, transformation: async () => each })),
);

function property(id) {
  const path = id.replace(/^custom\./, "");
  return { id, name: id, path, isCustom: path !== id, process: grafana.identityOverrideProcessor, shouldApply: () => true };
}

function field(name, type, values, more = {}) {
  return { name, type, values, config: {}, ...more };
}

const milliseconds = ([seconds]) => seconds * 1000;
const number = ([, text]) => Number(text.replace("inf", "Infinity"));

// A query in the format "table" is one frame with a column for each label that its result has. Any other gives a frame
// for each series, or one without fields.
function framesOf(panel, results) {
  return panel.targets.flatMap(({ refId, format }, place) => {
    const found = results[place];
    if (format === "table" && (found.length || results.length > 1)) {
      const labels = [...new Set(found.flatMap((each) => Object.keys(each.labels)))].sort();
      const fields = [
        field("Time", "time", found.map((each) => milliseconds(each.points[0]))),
        ...labels.map((label) => field(label, "string", found.map((each) => each.labels[label] ?? ""))),
        field(results.length > 1 ? `Value #${refId}` : "Value", "number", found.map((each) => number(each.points[0]))),
      ];
      return [{ refId, fields, length: found.length }];
    }
    const frames = found.map(({ name, labels, points }) => ({
      refId,
      length: points.length,
      fields: [
        field("Time", "time", points.map(milliseconds)),
        field("Value", "number", points.map(number), { labels, config: { displayNameFromDS: name } }),
      ],
    }));
    return frames.length ? frames : [{ refId, fields: [], length: 0 }];
  });
}

function* problemsOf(panel, queried, frames) {
  const { defaults, overrides } = panel.fieldConfig;
  const units = overrides.flatMap((each) => each.properties).filter((each) => each.id === "unit");
  for (const unit of [defaults.unit, ...units.map((each) => each.value)]) {
    if (!unit.startsWith("suffix:") && !grafana.getValueFormatterIndex()[unit]) yield `unknown unit ${unit}`;
  }
  for (const id of panel.options.reduceOptions?.calcs ?? []) {
    if (!grafana.fieldReducers.getIfExists(id)) yield `unknown reducer ${id}`;
  }
  for (const { id } of panel.transformations ?? []) {
    if (!grafana.standardTransformersRegistry.getIfExists(id)) yield `unknown transformation ${id}`;
  }
  if (panel.type !== "table" || !queried.some((frame) => frame.length)) return;
  if (frames.length !== 1) yield `${frames.length} tables instead of one`;
  for (const { refId } of queried.filter((frame) => !frame.length)) {
    yield `query ${refId} is empty, so merge has only the time as a key and compares every row with every other`;
  }
  if (panel.targets.length === 1) return;
  // A single query may lack a label, such as the job of an alert about a server.
  const names = frames[0].fields.map((each) => grafana.getFieldDisplayName(each, frames[0], frames));
  for (const name of [...overrides.map((each) => each.matcher.options), ...panel.options.sortBy.map((each) => each.displayName)]) {
    if (!names.includes(name)) yield `an override or the order names ${name}, which is no column`;
  }
}

function cell(display, links, values) {
  const filled = (url) =>
    url.replace(/\$\{(__[\w.]+)(:percentencode)?\}/g, (all, path) => (path in values ? encodeURIComponent(values[path]) : all));
  return {
    text: grafana.formattedValueToString(display),
    color: COLORS.get(display.color) ?? null,
    links: (links ?? []).map((link) => filled(link.url)),
  };
}

function tableRows(frame) {
  return Array.from({ length: frame.length }, (_, rowIndex) => {
    const shown = grafana.getFieldDisplayValuesProxy({ frame, rowIndex });
    const values = Object.fromEntries(frame.fields.map(({ name }) => [`__data.fields.${name}`, `${shown[name]}`]));
    const cells = frame.fields.map((each) => {
      const raw = each.values[rowIndex];
      const made = cell(each.display(raw), each.config.links, { ...values, "__value.raw": raw });
      const isColored = each.config.custom?.cellOptions?.type === "color-text";
      return [grafana.getFieldDisplayName(each, frame), { ...made, color: isColored ? made.color : null }];
    });
    return Object.fromEntries(cells);
  });
}

function* lastValues(panel, frames) {
  const reduceOptions = panel.options.reduceOptions ?? { calcs: ["lastNotNull"] };
  const options = { data: frames, reduceOptions, fieldConfig: panel.fieldConfig, replaceVariables: (text) => text, theme };
  for (const { display, field: config, view, colIndex } of grafana.getFieldDisplayValues(options)) {
    const labels = Object.entries(view?.dataFrame.fields[colIndex].labels ?? {});
    const made = cell(display, view && config.links, Object.fromEntries(labels.map(([name, value]) => [`__field.labels.${name}`, value])));
    const name = display.title ?? "";
    yield [name, panel.options.textMode === "name" ? { ...made, text: name } : made];
  }
}

async function drawn({ panel, results }) {
  const queried = framesOf(panel, results);
  const transformed = await lastValueFrom(grafana.transformDataFrame(panel.transformations ?? [], queried));
  const custom = Object.keys(panel.fieldConfig.defaults.custom).map((name) => `custom.${name}`);
  const frames = grafana.applyFieldOverrides({
    data: transformed,
    fieldConfig: panel.fieldConfig,
    fieldConfigRegistry: new grafana.FieldConfigOptionsRegistry(() => [...PROPERTIES, ...custom].map(property)),
    replaceVariables: (text) => text,
    theme,
    timeZone: "utc",
  });
  const problems = [...problemsOf(panel, queried, frames)];
  if (panel.type === "table") return { problems, rows: frames.flatMap(tableRows) };
  return { problems, rows: [Object.fromEntries(lastValues(panel, frames))] };
}

// Grafana loads the lowest threshold, which JSON has as null, as minus infinity.
const loaded = (key, value) => (key === "value" && value === null ? -Infinity : value);

Promise.all(JSON.parse(fs.readFileSync(0, "utf8"), loaded).map(drawn)).then((all) => process.stdout.write(JSON.stringify(all)));
