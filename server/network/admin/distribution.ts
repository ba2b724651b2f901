/**
 * A histogram for values that are measured in every instance. To add a value takes only a few nanoseconds, because this histogram compares
 * no labels. The histograms of prom-client do that for each value. prom-client reads this histogram when `/metrics` is requested, and shows
 * it like its own histograms.
 */
import type { Histogram, Registry } from "prom-client";

interface Series {
  /**
   * The number of values in each bucket. A value is counted only in the first bucket that it fits into. Values above the bound of the last
   * bucket are counted only in `count`.
   */
  readonly buckets: number[];
  count: number;
  sum: number;
}

interface Options {
  readonly name: string;
  readonly help: string;
  /** The upper bounds of the buckets, the lowest first. */
  readonly buckets: readonly number[];
  /** The name of the label that distinguishes the series. Without a label, there is only one series, and its name is "". */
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
    // The registry uses only the name of a metric and its function `get`.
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

  /** Returns the values in the form that the registry expects. The registry calls this function. */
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
