// Where everything is drawn, in a picture of 1360 × 830. The gaps between the boxes are kept free for wires.
const box = (x, y, width, height) => ({ x, y, width, height });
/** Stage 1 has little to show, so its picture is magnified. */
export const viewBox = (stage) => (stage === 1 ? "0 0 950 580" : "0 0 1360 830");
const TOPICS = { heartbeats: [448, 64], status: [546, 118], logs: [674, 64] };

export const right = (one) => one.x + one.width;
export const bottom = (one) => one.y + one.height;
export const centre = (one) => [one.x + one.width / 2, one.y + one.height / 2];

/** Returns {name: {x, y, width, height}} for the members, and for "you", "registry", "bus", topics and groups. */
export function layout(stage, members) {
  const places = {}, named = (role) => members.filter((one) => one.role === role).map((one) => one.name);
  /** Divides an area among the members of a role. The frame around them has the role's name in the plural. */
  const stack = (role, area, gap = 12) => {
    const names = named(role), height = (area.height - gap * (names.length - 1)) / names.length;
    names.forEach((name, row) => { places[name] = box(area.x, area.y + row * (height + gap), area.width, height); });
    places[`${role}s`] = box(area.x - 9, area.y - 9, area.width + 18, area.height + 18);
  };
  if (stage === 1) {
    Object.assign(places, { you: box(10, 255, 140, 70), redis: box(270, 20, 280, 540) });
    stack("agent", box(680, 190, 260, 200));
    return places;
  }
  places.registry = box(4, 4, 1352, 104);
  if (stage === 2) {
    Object.assign(places, { you: box(130, 640, 170, 70), redis: box(490, 160, 330, 650) });
    stack("scheduler", box(70, 170, 280, 260), 20);
    stack("agent", box(1076, 170, 270, 630), 20);
    for (const one of members.filter((each) => each.through)) {
      places[one.through] = box(885, centre(places[one.name])[1] - 48, 126, 96);
    }
    return places;
  }
  if (stage === 3) Object.assign(places, { you: box(24, 150, 230, 60), redis: box(24, 280, 230, 470) });
  else Object.assign(places, { you: box(24, 772, 170, 52), redis: box(24, 150, 230, 460) });
  if (stage > 3) stack("api", box(24, 652, 170, 76));
  stack("scheduler", box(350, 230, 204, 212));
  stack("manager", box(350, 552, 204, 186));
  stack("agent", box(1096, 159, 250, 402));
  places.bus = box(630, 150, 390, 600);
  const agents = named("agent"), pitch = 222 / agents.length;
  agents.forEach((name, row) => { places[`orders ${name}`] = box(642, 200 + row * pitch, 366, pitch - 10); });
  for (const [kind, [y, height]] of Object.entries(TOPICS)) places[kind] = box(642, y, 366, height);
  return places;
}
