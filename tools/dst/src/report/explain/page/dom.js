// Helpers that find and create elements.

const $ = (id) => document.getElementById(id);

/** Creates an HTML element with these properties. A child may be a text. */
function element(tag, properties = {}, ...children) {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children);
  return created;
}

/** Makes a click on an element select an event. */
function linked(target, event) {
  target.dataset.event = event;
  return target;
}

/** Appends an SVG element with these attributes to another one. */
function addShape(parent, tag, attributes = {}, ...children) {
  const shape = document.createElementNS(parent.namespaceURI, tag);
  for (const [name, value] of Object.entries(attributes)) shape.setAttribute(name, value);
  shape.append(...children);
  return parent.appendChild(shape);
}
