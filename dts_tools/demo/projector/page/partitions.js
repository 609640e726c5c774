// One topic of Kafka beside the picture: its partitions with their offsets, and their last messages.
export class Partitions {
  constructor(section, say, make) {
    const [select, body] = section.children;
    Object.assign(this, { section, select, body, say, make, known: "" });
    select.addEventListener("change", () => {
      this.show(this.shown);
      // The keys of a remote control would choose the next topic.
      select.blur();
    });
  }

  show(shown) {
    const { say, make, select } = this, { topics = [], members } = shown;
    const server = members.find((member) => member.role === "kafka");
    this.shown = shown;
    this.section.hidden = !server || !topics.length;
    if (this.section.hidden) return;
    if (select.length !== topics.length) {
      select.replaceChildren(...topics.map(({ name, kind }) => new Option(`Kafka · ${name}`, name, false, kind === "status")));
    }
    select.ariaLabel = say("kafka.topic");
    const topic = topics[select.selectedIndex], known = JSON.stringify([topic, server.state, select.ariaLabel]);
    if (known === this.known) return;
    this.known = known;
    const usual = say(topic.group ? "kafka.group" : "kafka.no_group", topic);
    const note = server.state === "running" ? make("p", usual) : make("p", say("kafka.away"), "alarm");
    this.body.replaceChildren(note, ...topic.partitions.map((partition) => this.partition(partition)));
    const messages = topic.partitions.flatMap((partition) => partition.messages);
    if (messages.some((message) => message.is_empty_update)) this.body.append(make("p", say("kafka.why_empty"), "why"));
  }

  partition(partition) {
    const { say, make } = this, element = make("div", "", "partition"), head = make("div");
    head.append(make("b", say("kafka.partition", partition)), make("span", say("kafka.end", partition)));
    if (partition.lag !== null) {
      head.append(make("span", say("kafka.committed_offset", { offset: partition.committed ?? "–" })));
      head.append(make("span", say("kafka.lag", partition), partition.lag ? "lags" : ""));
    }
    element.append(head);
    partition.messages.forEach((message, place) => {
      const count = place && message.offset - partition.messages[place - 1].offset - 1;
      if (count) element.append(this.message({ offset: message.offset - 1, summary: say("kafka.more", { count }) }, partition, "⋮"));
      element.append(this.message(message, partition));
    });
    return element;
  }

  message({ offset, summary, is_empty_update }, { end, lag }, label = offset) {
    const { say, make } = this, row = make("div", "", "record");
    const text = is_empty_update ? say("kafka.empty_update", { summary }) : summary;
    row.title = text;
    row.append(make("b", label, "offset"), make("span", text, "summary"));
    if (lag === null) return row;
    const state = offset >= end - lag ? "uncommitted" : "committed";
    row.classList.add(state);
    row.append(make("span", say(`kafka.${state}`), "mark"));
    return row;
  }
}
