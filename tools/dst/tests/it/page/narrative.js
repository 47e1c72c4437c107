// Runs inside the page of a failing run. It uses the page as a reader would, and evaluates to what it has observed.
(() => {
  const { run, timeline } = page;
  const opensAtFailure = timeline.selected === run.failure.event;
  const narrative = document.querySelector(".pane:not([hidden])");
  const text = narrative.innerText;
  const sentences = [...narrative.querySelectorAll("li[data-event]")];
  const drawsEachSentence = narrative.querySelectorAll("#figures > g:not(:empty)").length === sentences.length;

  const sheet = document.getElementById("sheet").getBoundingClientRect();
  const isCut = (item) => item.getBoundingClientRect().bottom > sheet.bottom || item.scrollWidth > sheet.width + 1;
  const cutSentences = sentences.filter(isCut).map((sentence) => sentence.textContent);

  // The selection carries over to the timeline, and back.
  const deadSentences = [];
  for (const sentence of sentences) {
    const event = Number(sentence.dataset.event);
    sentence.click();
    page.showTab("timeline");
    const isInView = timeline.drawn > 0 && timeline.begin <= run.at[event] && run.at[event] <= timeline.end;
    page.showTab("narrative");
    const isSelected = timeline.selected === event && sentence.getAttribute("aria-current") === "true";
    if (!isInView || !isSelected) deadSentences.push(sentence.textContent);
  }

  const emptyTabs = [];
  for (const tab of document.querySelectorAll("[role=tab][aria-selected=false]")) {
    tab.click();
    const pane = document.getElementById(tab.textContent === "Timeline" ? "side" : tab.getAttribute("aria-controls"));
    if (!pane.offsetHeight || !pane.innerText.trim()) emptyTabs.push(tab.textContent);
  }

  return { text, behaviour: { opensAtFailure, drawsEachSentence, cutSentences, deadSentences, emptyTabs } };
})();
