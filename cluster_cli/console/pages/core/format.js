// Formats numbers and times. Times are in UTC, like those in commands, events and explanations.

const TIME_UNITS = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000]];
const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

const rounded = (number) => String(Number(number.toFixed(number < 10 ? 1 : 0)));

// The service words durations in the same way: see format_duration and format_age in model/service_log/lines.py.
export function duration(exactMs) {
  const ms = Math.max(Math.round(exactMs), 0);
  const [unit, size] = TIME_UNITS.find(([, each]) => ms >= 2 * each) ?? [];
  if (unit) return `${ms >= 10 * size ? Math.floor(ms / size) : Math.floor((10 * ms) / size) / 10} ${unit}`;
  return ms > 0 && ms < 100 ? `${ms} ms` : `${Math.round(ms / 100) / 10} s`;
}

export const age = (ms) => duration(Math.floor(ms / 1000) * 1000);

// Formats a duration or a size in the largest unit that divides it, so that it can be typed again without a loss.
export function exactly(number, unit) {
  const sizes = SIZE_UNITS.map((each, power) => [each, 1024 ** power]).reverse();
  const units = SIZE_UNITS.includes(unit) ? sizes : [...TIME_UNITS, ["s", 1000], ["ms", 1]];
  const total = number * units.find(([each]) => each === unit)[1];
  const [name, size] = units.find(([, each]) => total % each === 0);
  return total ? `${total / size} ${name}` : "0";
}

export function bytes(count) {
  const power = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), SIZE_UNITS.length - 1);
  return `${rounded(count / 1024 ** power)} ${SIZE_UNITS[power]}`;
}

export const plural = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
export const timeText = (ms) => `${new Date(ms).toISOString().slice(0, 19).replace("T", " ")} UTC`;
export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

export const ago = (ms, nowMs = Date.now()) => `${age(nowMs - ms)} ago`;
