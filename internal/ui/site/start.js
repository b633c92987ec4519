// Says why the site cannot run. This is no module and uses only old JavaScript, so that every browser runs it.

(function () {
  /** @param {string} id */
  function byID(id) {
    return /** @type {HTMLElement} */ (document.getElementById(id));
  }

  /** @param {string} text */
  function refuse(text) {
    if (byID('failure').textContent) return;
    byID('failure').textContent = text;
    byID('cover').hidden = byID('failed').hidden = false;
    byID('loading').hidden = true;
  }

  byID('loading').hidden = false;
  if (location.protocol === 'file:') {
    refuse('Browsers do not run the web UI from local files. Serve the directory over HTTP, for example with ' +
      '"python3 -m http.server".');
  } else if (!('WebAssembly' in window && 'Worker' in window && 'DecompressionStream' in window &&
    CSS.supports('color', 'light-dark(red, red)'))) {
    refuse('This browser cannot run the web UI. It needs WebAssembly, ' +
      'and Chrome 123, Firefox 120, Safari 17.5 or later.');
  }
  addEventListener('stopped', function (event) {
    refuse(/** @type {CustomEvent} */ (event).detail + '.');
  });
  addEventListener('error', function (event) {
    if (byID('cover').hidden) return;
    refuse('The web UI cannot start: ' + (event.message || 'one of its files is missing') + '.');
  }, true);
  byID('reload').onclick = function () {
    location.reload();
  };
  byID('afresh').onclick = function () {
    location.assign(location.pathname); // the sandbox in the address may be what fails
  };
})();
