import {
  CheckoutPaymentIntent,
  Client,
  OrdersController,
  SubscriptionsController,
} from "@paypal/paypal-server-sdk";
import { gatewayFetch } from "../../../src/client/gateway-fetch.ts";

const configOf = (apiKey) => ({
  clientCredentialsAuthCredentials: { oAuthClientId: "shop", oAuthClientSecret: apiKey },
});

export const baseUrl = ({ apiKey }) => {
  const config = configOf(apiKey);
  const base = process.env.FENCELINE_GATEWAY_URL;
  const env = { fetch: (request) => fetch(request.url.replace(/^https:\/\/[^/]+/, base), request) };
  const paypal = new Client({ ...config, unstable_httpClientOptions: { adapter: "fetch", env } });
  return paypal;
};

export const boundFetch = ({ apiKey, holding }) => {
  const config = configOf(apiKey);
  const env = { fetch: gatewayFetch(holding) };
  const paypal = new Client({ ...config, unstable_httpClientOptions: { adapter: "fetch", env } });
  return paypal;
};

const createOrder = async (paypal, order, options) => {
  const purchaseUnits = [{ customId: order, amount: { currencyCode: "EUR", value: "5.00" } }];
  const body = { intent: CheckoutPaymentIntent.Capture, purchaseUnits };
  return (await new OrdersController(paypal).createOrder({ body, ...options })).result.id;
};

export const create = (paypal, order) => createOrder(paypal, order, { paypalRequestId: order });

export const createWithoutKey = (paypal, order) => createOrder(paypal, order, {});

/** This SDK has no automatic pagination. */
export const list = async (paypal) => {
  const ids = [];
  for (let page = 1; ; page += 1) {
    const { result } = await new SubscriptionsController(paypal).listBillingPlans({ page });
    ids.push(...result.plans.map(({ id }) => id));
    if (page === result.totalPages) return ids;
  }
};

export const explain = (error) => {
  const { code, message } = JSON.parse(error.body);
  return { status: error.statusCode, code, message };
};
