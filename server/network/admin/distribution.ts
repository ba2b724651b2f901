/**
 * A histogram for hot paths. Unlike prom-client's, it does not compare labels, so recording a value takes nanoseconds.
 * The registry exposes it like any other metric.
 */
import type { Histogram, Registry } from "prom-client";

interface Series {
  /** Not cumulative. Values above the last bound are only in `count`. */
  readonly buckets: number[];
  count: number;
  sum: number;
}

interface Options {
  readonly name: string;
  readonly help: string;
  /** Upper bounds, ascending. */
  readonly buckets: readonly number[];
  /** The label that tells the series apart. Without one, the only series has the name "". */
  readonly label?: string;
}

export class Distribution {
  readonly name: string;
  readonly #options: Options;
  readonly #series = new Map<string, Series>();

  constructor(registry: Registry, options: Options) {
    this.name = options.name;
    this.#options = options;
    if (options.label === undefined) this.#begin("");
    // The cast is safe: the registry uses only `name` and `get`.
    registry.registerMetric(this as unknown as Histogram);
  }

  #begin(name: string): Series {
    const series = { buckets: this.#options.buckets.map(() => 0), count: 0, sum: 0 };
    this.#series.set(name, series);
    return series;
  }

  add(value: number, name = ""): void {
    const series = this.#series.get(name) ?? this.#begin(name);
    series.count++;
    series.sum += value;
    const { buckets } = this.#options;
    for (let index = 0; index < buckets.length; index++) {
      if (value > (buckets[index] as number)) continue;
      series.buckets[index] = (series.buckets[index] as number) + 1;
      return;
    }
  }

  async get(): Promise<object> {
    const { name, help, buckets, label } = this.#options;
    const values: object[] = [];
    for (const [series, { buckets: counts, count, sum }] of this.#series) {
      const labels = label === undefined ? {} : { [label]: series };
      const show = (metricName: string, value: number, own = {}): void => {
        values.push({ metricName, value, labels: { ...own, ...labels } });
      };
      let below = 0;
      buckets.forEach((le, index) => {
        below += counts[index] as number;
        show(`${name}_bucket`, below, { le });
      });
      show(`${name}_bucket`, count, { le: "+Inf" });
      show(`${name}_sum`, sum);
      show(`${name}_count`, count);
    }
    return { name, help, type: "histogram", values };
  }
}
