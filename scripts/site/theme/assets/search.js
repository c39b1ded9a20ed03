// Configures the search of the Material theme, which reads the global `__search`.  scripts/site/search.py says why.
/* global searchWorkerCode */
/* eslint-disable no-unused-vars -- other scripts of the page use these variables */
var receiveSearchIndex; // search/index.js calls this function

var __search = {
  worker: URL.createObjectURL(new Blob([searchWorkerCode], { type: "text/javascript" })),

  // Preparing the index takes about a second of processor time, so it is loaded only when the reader begins to search.
  index: new Promise(resolve => {
    receiveSearchIndex = resolve;
    const script = Object.assign(document.createElement("script"), { src: document.currentScript.dataset.index });
    for (const event of ["focus", "input"])
      document.forms.search.query.addEventListener(event, () => script.isConnected || document.head.append(script));
  }),

  // The search library would take the dashes of "--max-request-size", or the colon of "admin:backup", for operators.
  transform: query =>
    query
      .split(/[^\p{L}\p{N}_]+/u)
      .join(" ")
      .trim(),
};
