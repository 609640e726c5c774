const SVG = "http://www.w3.org/2000/svg";
/** Whether the user has asked for less motion. Style sheets can't switch off animations that scripts start. */
export const STILL = matchMedia("(prefers-reduced-motion: reduce)").matches;

/** Creates an SVG element. Texts from outside are only ever set as text. */
export function draw(parent, tag, attributes = {}, text = "") {
  const element = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  if (text) element.textContent = text;
  parent.append(element);
  return element;
}
