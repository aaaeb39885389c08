import { Octokit } from "octokit";
import { gatewayFetch } from "../../../src/client/gateway-fetch.ts";

export const baseUrl = ({ apiKey }) => {
  const octokit = new Octokit({ auth: apiKey, baseUrl: process.env.FENCELINE_GATEWAY_URL });
  return octokit;
};

export const boundFetch = ({ apiKey, holding }) => {
  const octokit = new Octokit({ auth: apiKey, request: { fetch: gatewayFetch(holding) } });
  return octokit;
};

const repository = { owner: "shop", repo: "site" };

const deploy = async (octokit, options) =>
  (await octokit.rest.repos.createDeployment({ ...repository, ...options })).data.id;

export const create = (octokit, order) =>
  deploy(octokit, { ref: order, headers: { "Idempotency-Key": order } });

export const createWithoutKey = (octokit, order) => deploy(octokit, { ref: order });

export const createInRenamed = (octokit, order) =>
  deploy(octokit, { repo: "renamed", ref: order, headers: { "Idempotency-Key": order } });

export const list = async (octokit) =>
  (await octokit.paginate(octokit.rest.repos.listDeployments, repository)).map(({ id }) => id);

export const explain = (error) => ({ status: error.status, code: error.response?.data.code });
