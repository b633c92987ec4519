// The messages between the page and its worker. This file only has types.

/** @typedef {{id: number, method: string, url: string, body: Blob}} ToWorker */

/**
 * A response, the share of the module that has arrived, or why the worker has stopped.
 * @typedef {{id: number, status: number, text: string}|{loaded: number}|{failure: string}} FromWorker
 */

export {};
