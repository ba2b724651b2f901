/** A shop with typed records, live configuration and a lock. See docs/guides/sdk.md. */
import { json, type Kv } from "quorate/client";

type Product = { cents: number; stock: number };
type Order = { product: string; cents: number; shipped: boolean };
type Settings = { open: boolean; discountPercent: number };

export async function openShop(kv: Kv) {
  const products = kv.namespace("products/").withCodec(json<Product>());
  const orders = kv.namespace("orders/").withCodec(json<Order>());
  const config = kv.namespace("config/").withCodec(json<Settings>());
  const liveConfig = await config.cache();

  /** Changes the settings of all running shops. This one uses them when the call returns. */
  async function configure(settings: Settings) {
    const { revision } = await config.put("shop", settings);
    await liveConfig.waitFor(revision);
  }

  /** Sells one item. A repeated call with the same order ID sells nothing more. */
  function buy(orderId: string, name: string) {
    return kv.transact(async (tx) => {
      if (await tx.get(orders, orderId)) return "sold";
      const settings = liveConfig.get("shop")?.value;
      if (!settings?.open) return "closed";
      const product = await tx.get(products, name);
      if (!product || product.stock === 0) return "sold out";
      const cents = Math.round(product.cents * (1 - settings.discountPercent / 100));
      tx.put(products, name, { ...product, stock: product.stock - 1 });
      tx.put(orders, orderId, { product: name, cents, shipped: false });
      return "sold";
    });
  }

  /** Marks the open orders as shipped, in one process at a time, and returns their IDs. */
  async function ship() {
    await using lock = await kv.lock("shipping", { signal: AbortSignal.timeout(60_000) });
    const shipped: string[] = [];
    for await (const { key, value } of orders.range()) {
      if (value.shipped) continue;
      await kv.transact((tx) => tx.put(orders, key, { ...value, shipped: true }), { if: lock.held });
      shipped.push(key);
    }
    return shipped;
  }

  return { products, orders, configure, buy, ship, [Symbol.dispose]: () => liveConfig.close() };
}
