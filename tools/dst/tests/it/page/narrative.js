// Runs inside the page of a failing run. It uses the page as a reader would, and evaluates to what it has observed.
(() => {
  const { run, timeline } = page;
  timeline.draw();
  const opensAtFailure = timeline.selected === run.failure.event;
  const drawsEvents = timeline.drawn > 0;

  const narrative = document.querySelector(".pane:not([hidden])");
  const text = narrative.innerText;
  const deadSentences = [];
  for (const sentence of narrative.querySelectorAll("[data-event]")) {
    sentence.click();
    timeline.draw();
    if (timeline.selected !== Number(sentence.dataset.event)) deadSentences.push(sentence.textContent);
  }

  const emptyTabs = [];
  for (const tab of document.querySelectorAll("[role=tab][aria-selected=false]")) {
    tab.click();
    const pane = document.getElementById(tab.getAttribute("aria-controls"));
    if (pane.hidden || !pane.innerText.trim()) emptyTabs.push(tab.textContent);
  }

  return { text, behaviour: { opensAtFailure, drawsEvents, deadSentences, emptyTabs } };
})();
