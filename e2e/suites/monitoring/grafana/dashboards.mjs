// The dashboards under test: those of the project, or those in the folder $DASHBOARDS.
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const folder = process.env.DASHBOARDS ?? fileURLToPath(new URL('../../../../dashboards', import.meta.url));
const read = (uid) => JSON.parse(readFileSync(`${folder}/${uid}.json`, 'utf8'));

export const cluster = read('cairn-cluster');
export const fleet = read('cairn-fleet');
export const operator = read('cairn-operator');

/** All panels except rows, including those of collapsed rows. */
export const panelsOf = (board) => board.panels.flatMap((panel) => panel.panels ?? [panel]);
