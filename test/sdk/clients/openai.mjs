import { OpenAI } from "openai";
import { gatewayFetch } from "../../../src/client/gateway-fetch.ts";

export const baseUrl = ({ apiKey }) => {
  const openai = new OpenAI({ apiKey, baseURL: `${process.env.FENCELINE_GATEWAY_URL}/v1` });
  return openai;
};

export const boundFetch = ({ apiKey, holding }) => {
  const openai = new OpenAI({ apiKey, fetch: gatewayFetch(holding) });
  return openai;
};

const chatOf = (order) => ({ model: "test", messages: [{ role: "user", content: order }] });
const keyOf = (order) => ({ headers: { "Idempotency-Key": order } });

export const create = async (openai, order) =>
  (await openai.chat.completions.create(chatOf(order), keyOf(order))).id;

export const createWithoutKey = async (openai, order) =>
  (await openai.chat.completions.create(chatOf(order))).id;

export const list = (openai) => Array.fromAsync(openai.batches.list(), ({ id }) => id);

/** The provider ends a stream only when it gets another request, so this hangs if events are buffered. */
export const stream = async (openai, order) => {
  const events = await openai.chat.completions.create({ ...chatOf(order), stream: true }, keyOf(order));
  return Array.fromAsync(events, async ({ id }) => {
    await openai.batches.list();
    return id;
  });
};

export const explain = (error) => ({ status: error.status, code: error.code });
